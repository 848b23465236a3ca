/* SPDX-License-Identifier: MIT */
/*
 * Copies the readable rows of one table from a damaged database into a new one.
 * The copy runs on the caller's thread, with one connection to each database.
 *
 * The table is read from each end up to the first damage.  The part in between is
 * then searched for readable rows, by bisection.  So normally only the rows on
 * unreadable pages are lost.  But where rowids are far apart, the search can also
 * miss readable rows next to such a page.
 *
 * SQLite's own tools cannot do this job: .recover fails on Debian 12, and .dump
 * stops at the first bad page.
 */
#ifndef POSTBAG_SRC_SALVAGE_TABLE_H
#define POSTBAG_SRC_SALVAGE_TABLE_H

#include "db/db.h"

struct salvage_table {
    struct db *from; /* in a read transaction */
    /* The new database, in a transaction.  Its table is empty and has no
     * triggers. */
    struct db *to;
    const char *name;
    const char *into; /* the name in `to`, or NULL for the same name */
    /*
     * Called for each unreadable range of rowids, from `lo` to `hi` inclusive.
     * Some or all of those rowids may never have had a row.  `hi` is INT64_MAX if
     * the table's end is unknown.  `lo` and `hi` are both 0 if the range is
     * unknown, because the table has no rowids or its rows are out of order.
     */
    int (*lost)(void *ctx, const char *name, int64_t lo, int64_t hi);
    void *ctx;
    /* results */
    int64_t rows;    /* rows that were copied */
    int64_t damaged; /* rows that were read, but skipped as invalid */
    int64_t holes;   /* how many ranges were lost */
    struct postbag_fault fault; /* the first read error */
};

/* Copies the readable rows of the table.  Returns OK even if rows were lost.  It
 * fails only with ENOMEM, an error of the database t->to, or the nonzero result of
 * the `lost` callback. */
POSTBAG_CHECK int postbag__salvage_table(struct salvage_table *t);

#endif
