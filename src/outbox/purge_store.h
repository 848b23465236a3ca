/* SPDX-License-Identifier: MIT */
/*
 * The purge deletes settled rows from the old end of the log.
 *
 * A row is deleted when the cursor of its lane has passed it for every
 * destination.  With receipts, the row must also be confirmed.  The newest row
 * always stays, because it marks the end of the log.  The table outbox_sum has
 * running totals of the bytes that were put.  Rows above its newest total stay
 * too, because the next total must count them.  Held rows are copies, and are not
 * affected.
 */
#ifndef POSTBAG_SRC_PURGE_STORE_H
#define POSTBAG_SRC_PURGE_STORE_H

#include "base/moment.h"
#include "db/db.h"

struct purge {
    /* The caller sets these.  A settled row stays for keep_ms after it was
     * settled, as recorded in outbox_acks.  It also stays while its seq is within
     * keep_rows of the last settled row of its lane.  If both are 0, it is deleted
     * at once. */
    int64_t keep_ms;
    int64_t keep_rows;
    uint32_t max_rows; /* maximum number of rows that one call examines */
    /* The purge cannot delete rows that are newer than the last running total in
     * outbox_sum.  Set this flag to write a new total first, so that those rows
     * can be deleted too. */
    int takes_newest;
    /* For each lane, the seq up to which its rows are already deleted.  Zero it at
     * first, and keep it between calls.  The next search starts there, so it need
     * not skip the remaining old rows of other lanes again. */
    int64_t from[4];
    /* The fields below are the results of the last call. */
    int64_t deleted;
    int more;            /* call again: more rows may be ready to delete */
    int awaits_receipts; /* call again later: rows are unconfirmed */
};

/* Deletes up to p->max_rows settled rows from the log, in the caller's write
 * transaction.  synchronous = NORMAL is enough, since a deletion that a power cut
 * undoes is simply repeated.  If the transaction rolls back, restore *p too. */
POSTBAG_CHECK int postbag__purge(
    struct db *db, struct purge *p, const struct moment *now);

#endif
