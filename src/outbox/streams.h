/* SPDX-License-Identifier: MIT */
/*
 * Manages the stream ids of a destination that uses receipts.  A message carries
 * its stream id and its seq in the attribute `sequence`, and a receipt names the
 * message by this pair.
 *
 * The seq alone would not do.  After the database is restored or copied, the same
 * seq can be given to a different message, and a relay cannot always notice that.
 * So each run of a relay starts a new stream with a random id.
 *
 * A restart should not cause resends, so rows that were already delivered keep
 * their old stream id.  The new run takes the highest saved cursor as the
 * boundary, and the rows up to that seq stay in the previous stream.  This is
 * safe, because all copies of the database that record this boundary have the same
 * rows up to it.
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

/* Starts a new stream for this run of the relay.  Call it in a transaction with
 * synchronous = FULL.
 *
 * Set is_unbroken only if the relay that started the previous stream is the only
 * one to have moved the cursors since then.  The previous stream is then kept, and
 * ends at the highest saved cursor.  If is_unbroken is 0, the previous stream is
 * forgotten. */
POSTBAG_CHECK int postbag__streams_renew(struct db *db, const char *dest,
    int is_unbroken, const uint8_t random[STREAM_RANDOM_BYTES],
    struct streams *out);

/* Returns the index in s->list of the stream that the row `seq` belongs to. */
size_t postbag__streams_find(const struct streams *s, int64_t seq);
/* The id of a row's stream, in hex.  Returns `out`. */
char *postbag__streams_name(const struct streams *s, int64_t seq, char out[33]);

#endif
