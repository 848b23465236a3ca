/* SPDX-License-Identifier: MIT */
/* Finds the settled rows of a destination that are not archived yet. */
#ifndef POSTBAG_SRC_ARCHIVE_STORE_H
#define POSTBAG_SRC_ARCHIVE_STORE_H

#include "db/db.h"
#include "postbag/admin.h"

struct archive_batch {
    int64_t rows; /* rows passed to the callback */
    int64_t upto; /* the export has reached this seq */
    int64_t gone; /* rows that were purged before they could be exported */
};

/* Calls `row` for each of the next settled rows that are not archived yet.  `most`
 * limits their number.  Call this in a read transaction.  Returns OK, ENOTFOUND
 * (no such destination), an error, or the callback's nonzero result. */
POSTBAG_CHECK int postbag__archive_next(struct db *db, const char *dest,
    int64_t most, int (*row)(void *ctx, const struct postbag_row *row),
    void *ctx, struct archive_batch *out);

/* Records that the rows up to `upto` are archived.  The caller's transaction
 * needs no fsync: if the commit is lost, the rows are only archived again. */
POSTBAG_CHECK int postbag__archive_mark(
    struct db *db, const char *dest, int64_t upto);

#endif
