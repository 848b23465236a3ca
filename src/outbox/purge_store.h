/* SPDX-License-Identifier: MIT */
/*
 * Deletes settled rows from the low end of the log.
 *
 * A row is deleted when every destination has settled it in its lane (cursors
 * also pass rows for other destinations).  The newest row always stays, because
 * it marks the end of the log.  Rows above the newest outbox_sum also stay,
 * because the next running total must count them.  Held rows are copies and
 * stay.  With receipts, a row must also be confirmed.
 */
#ifndef POSTBAG_SRC_PURGE_STORE_H
#define POSTBAG_SRC_PURGE_STORE_H

#include "base/moment.h"
#include "db/db.h"

struct purge {
    /* Set by the caller.  A settled row stays while the outbox_acks entry that
       settled it is younger than keep_ms, or while its seq is within keep_rows
       of the last settled row of its lane.  If both are 0, it is deleted at
       once. */
    int64_t keep_ms;
    int64_t keep_rows;
    uint32_t max_rows; /* maximum number of rows that one call examines */
    /* write a running total, so the latest rows can be purged too */
    int takes_newest;
    /* Kept between calls, and zero at first.  Each lane has no rows left up to
       this seq.  So a row that must stay at the low end is skipped only once,
       not in every call. */
    int64_t from[4];
    /* Result of the last call. */
    int64_t deleted;
    int more;            /* call again: more rows may be ready to delete */
    int awaits_receipts; /* call again later: rows are unconfirmed */
};

/* Does one step of the purge, in the caller's write transaction.  NORMAL is
 * enough, since a purge that a power cut undoes is repeated.  If the
 * transaction rolls back, restore *p too. */
POSTBAG_CHECK int postbag__purge(
    struct db *db, struct purge *p, const struct moment *now);

#endif
