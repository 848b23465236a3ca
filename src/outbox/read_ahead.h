/* SPDX-License-Identifier: MIT */
/*
 * Reads several small rows with one query while a backlog is sent.  A query and
 * its read lock cost more than copying a small row.
 *
 * Only reserved rows are read ahead, since a trigger may drop any other row.  The
 * copies are kept for only one step of the sender's loop.
 */
#ifndef POSTBAG_SRC_READ_AHEAD_H
#define POSTBAG_SRC_READ_AHEAD_H

#include "outbox/dest.h"
#include "outbox/row.h"

enum { READ_AHEAD_ROWS = 16, READ_AHEAD_BYTES = 6144 };

struct read_ahead {
    int64_t last; /* the seq that was fetched last */
    /* How many small rows the sender has just fetched in succession, in its
     * current step.  Only small rows are worth reading ahead, and a long run of
     * them suggests that more will follow.  So the next query reads at most this
     * many rows ahead. */
    uint32_t small_rows;
    uint32_t count;
    size_t used;
    struct row rows[READ_AHEAD_ROWS];
    char bytes[READ_AHEAD_BYTES];
};

/* Discards the rows that were read ahead.  Call it at the start of each step of
 * the sender's loop. */
static inline void read_ahead_forget(struct read_ahead *r)
{
    r->small_rows = r->count = 0;
}

/* The rows of `lane` from `seq` through `upto`.  They are reserved, and likely to be
 * sent next. */
struct row_range {
    int lane;
    int64_t seq, upto;
};

/* Reads the row whose seq is range.seq.  Returns the same as
 * postbag__fetch_unless_oversize.  It may also read later rows of the range,
 * and keep them for the next calls.  *out is valid until the next call. */
POSTBAG_CHECK int postbag__read_ahead_fetch(struct read_ahead *r,
    const struct dest *d, struct row_range range, struct arena *arena,
    struct row *out);

#endif
