/* SPDX-License-Identifier: MIT */
/*
 * Reads the small rows of a drain several at a time.  A statement and its read
 * lock cost more than copying such a row.
 *
 * Only reserved rows are read ahead, since a trigger may drop the others, and
 * the copies are kept for one step.
 */
#ifndef POSTBAG_SRC_READ_AHEAD_H
#define POSTBAG_SRC_READ_AHEAD_H

#include "outbox/dest.h"
#include "outbox/row.h"

enum { READ_AHEAD_ROWS = 16, READ_AHEAD_BYTES = 6144 };

struct read_ahead {
    int64_t last;        /* the seq that was fetched last */
    uint32_t small_rows; /* consecutive small rows up to `last`, in this step */
    uint32_t count;
    size_t used;
    struct row rows[READ_AHEAD_ROWS];
    char bytes[READ_AHEAD_BYTES];
};

/* Call at the start of each step. */
static inline void read_ahead_forget(struct read_ahead *r)
{
    r->small_rows = r->count = 0;
}

/* The lane's rows from seq to upto are reserved, and likely to be sent next. */
struct row_range {
    int lane;
    int64_t seq, upto;
};

/* Reads the range's first row as postbag__fetch_unless_oversize does.  *out is
 * valid until the next call. */
POSTBAG_CHECK int postbag__read_ahead_fetch(struct read_ahead *r,
    const struct dest *d, struct row_range range, struct arena *arena,
    struct row *out);

#endif
