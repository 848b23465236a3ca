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
    /* Set before each step: a second, idle connection to the database, which
       still sees the rows to put back.  NULL: neither truncate nor wait. */
    struct db *reader;
    /* Kept between steps; zero at first. */
    int64_t least_backlog; /* since the wait began; 0: it has not */
    int64_t shrunk_ms;     /* when it was reached */
    /* Result of the last step. */
    int64_t deleted;
    int is_waiting; /* delete nothing now, and ask again later */
    /* The next step truncates, if it still can.  The caller must switch off
       the connection's triggers for it, or SQLite would delete row by row and
       count the kept rows a second time. */
    int is_due;
};

/* In a write transaction that has changed nothing yet.  `limits` has the
 * highest seq that may be purged in each lane, which is never the newest. */
POSTBAG_CHECK int postbag__truncation_step(struct db *db, struct truncation *t,
    const int64_t limits[POSTBAG__LANES], int64_t now_ms);

#endif
