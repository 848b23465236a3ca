/* SPDX-License-Identifier: MIT */
/*
 * Purges a drained backlog by emptying the log and putting its last rows back.
 *
 * A DELETE with a WHERE clause writes every page that it empties, to the WAL
 * and to the file.  Emptying the table only lists its pages as free.  It does
 * read them all under the write lock, so it is used for short logs only.  While
 * such a backlog shrinks, its delivered rows are left for this purge.
 */
#ifndef POSTBAG_SRC_OUTBOX_TRUNCATE_STORE_H
#define POSTBAG_SRC_OUTBOX_TRUNCATE_STORE_H

#include "db/db.h"
#include "outbox/lane.h"

struct truncation {
    int is_allowed; /* set before each plan */
    /* Kept between plans; zero at first. */
    int64_t least_backlog; /* since the wait began; 0: it has not */
    int64_t shrunk_ms;     /* when it was reached */
    /* Result of the last plan. */
    int is_waiting; /* delete nothing now, and plan again later */
    int is_due;     /* truncate now */
    int64_t oldest, newest;
    int64_t cut; /* every row up to here may be purged */
};

/* `limits` has the highest seq that may be purged in each lane, which is never
 * the newest. */
POSTBAG_CHECK int postbag__truncation_plan(struct db *db, struct truncation *t,
    const int64_t limits[POSTBAG__LANES], int64_t now_ms);
/* In the write transaction of a plan that is due.  The triggers of `db` must be
 * off, or SQLite would delete row by row and count the kept rows again.
 * `reader` is an idle connection, which still sees the rows to put back. */
POSTBAG_CHECK int postbag__truncate(struct db *db, struct db *reader,
    const struct truncation *t, int64_t *deleted_out);

#endif
