/* SPDX-License-Identifier: MIT */
/*
 * Copies the readable rows of one table of a damaged database into another
 * database. An unreadable page loses only its own rows. Runs on the caller's
 * thread, with two connections.
 *
 * It reads the table from both ends, and then searches the rest for readable
 * rows by bisection.  That search can miss rows next to a bad page if their
 * keys are far apart.  SQLite's own tools are no alternative: .recover fails on
 * Debian 12, and .dump stops at the first bad page.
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
     * Called for each unreadable range of rowids, with both ends included. The
     * range may have held fewer rows, or none. hi is INT64_MAX if the table's
     * end is unknown. Both are 0 if the table has no rowids, or its rows are
     * out of order.
     */
    int (*lost)(void *ctx, const char *name, int64_t lo, int64_t hi);
    void *ctx;
    /* results */
    int64_t rows;    /* rows that were copied */
    int64_t damaged; /* rows that were read, but skipped as invalid */
    int64_t holes;   /* how many ranges were lost */
    struct postbag_fault fault; /* the first read error */
};

/* Copies the readable rows of the table.  Returns OK even if rows were lost.
 * Otherwise it returns ENOMEM, an error of t->to, or the nonzero result of the
 * `lost` callback. */
POSTBAG_CHECK int postbag__salvage_table(struct salvage_table *t);

#endif
