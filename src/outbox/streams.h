/* SPDX-License-Identifier: MIT */
/*
 * The stream ids that a destination with receipts sends in `sequence`.
 *
 * A receipt names a message by its stream and seq.  After the database is
 * restored or copied, the same seq can be given to a different message.  A relay
 * cannot always notice that.  So each run of a relay starts a new stream with a
 * random id.
 *
 * The next run ends that stream at the highest saved cursor.  The rows up to that
 * cursor are the same in every copy of the database that lists the stream.  So
 * these rows can keep their stream id, and a restart causes no resend.
 */
#ifndef POSTBAG_SRC_OUTBOX_STREAMS_H
#define POSTBAG_SRC_OUTBOX_STREAMS_H

#include "db/db.h"

enum {
    /* The most streams that are remembered.  Beyond that, the oldest is forgotten.
     * Its rows then belong to the next stream, and are sent again if still
     * unconfirmed. */
    STREAMS_MAX = 32,
    STREAM_RANDOM_BYTES = 7
};

struct stream {
    uint8_t id[16];
    uint8_t upto[8]; /* the stream's highest seq, big-endian */
};

/* A destination's streams, oldest first.  The bytes of `list` are stored unchanged
 * in outbox_meta. */
struct streams {
    size_t count;
    struct stream list[STREAMS_MAX];
};

/* Starts a new stream for this run of the relay.  It runs in the caller's
 * transaction, which must have synchronous = FULL.  Set is_unbroken if the
 * cursors have been moved only by the run that started the previous stream.  If
 * is_unbroken is 0, the previous stream is forgotten. */
POSTBAG_CHECK int postbag__streams_renew(struct db *db, const char *dest,
    int is_unbroken, const uint8_t random[STREAM_RANDOM_BYTES],
    struct streams *out);

/* Returns the index in s->list of the stream that the row `seq` belongs to. */
size_t postbag__streams_find(const struct streams *s, int64_t seq);
/* The id of a row's stream, in hex.  Returns `out`. */
char *postbag__streams_name(const struct streams *s, int64_t seq, char out[33]);

#endif
