/* SPDX-License-Identifier: MIT */
/*
 * The stream ids that a destination with receipts sends in `sequence`.
 *
 * A receipt names a message by stream and seq.  After a restore or a copy, a
 * seq is used for a second message, and no relay can be sure to notice that.
 * So each run of a relay draws a new stream.  The next run closes it at the
 * highest saved cursor: the rows up to there are the same in every copy of the
 * database that has this record.  They keep their stream, so a restart causes
 * no resend.
 */
#ifndef POSTBAG_SRC_OUTBOX_STREAMS_H
#define POSTBAG_SRC_OUTBOX_STREAMS_H

#include "db/db.h"

enum {
    /* Beyond this, the oldest stream's rows move to the next one, and are sent
       again if they are still unconfirmed. */
    STREAMS_MAX = 32,
    STREAM_RANDOM_BYTES = 7
};

struct stream {
    uint8_t id[16];
    uint8_t upto[8]; /* its highest seq, big-endian */
};

/* Stored as it is, oldest first. */
struct streams {
    size_t count;
    struct stream list[STREAMS_MAX];
};

/* Starts a run's stream, in the caller's FULL transaction.  is_unbroken: only
 * the run that stored the last stream has moved the cursors since. */
POSTBAG_CHECK int postbag__streams_renew(struct db *db, const char *dest,
    int is_unbroken, const uint8_t random[STREAM_RANDOM_BYTES],
    struct streams *out);

/* The index of a row's stream. */
size_t postbag__streams_find(const struct streams *s, int64_t seq);
/* The id of a row's stream, in hex.  Returns `out`. */
char *postbag__streams_name(const struct streams *s, int64_t seq, char out[33]);

#endif
