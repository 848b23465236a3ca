/* SPDX-License-Identifier: MIT */
/*
 * The purge deletes settled rows from the old end of the log.  A row can be
 * deleted once the cursor of its lane has passed it for every destination.
 * With receipts, the row must also be confirmed.
 *
 * Two kinds of rows always stay:
 * - The newest row, because it marks the end of the log.
 * - Rows that outbox_sum does not include yet.  That table has running totals
 *   of the bytes that were put, and its next total is computed from these rows.
 *
 * The purge does not affect held rows, which are copies in another table.
 */
#ifndef POSTBAG_SRC_PURGE_STORE_H
#define POSTBAG_SRC_PURGE_STORE_H

#include "base/moment.h"
#include "db/db.h"

struct purge {
    /* The caller sets the fields from keep_ms to takes_newest.
     *
     * A row is kept for this long after it was settled (outbox_acks records when).
     * 0 means no delay. */
    int64_t keep_ms;
    /* Set if keep_ms is another destination's option.  A lane for which no relay
     * records times is then not kept. */
    int keeps_for_others;
    /* The newest settled rows are kept too.  For example, if keep_rows is 100 and
     * a lane is settled up to seq 500, its rows above seq 400 stay.  0 keeps none. */
    int64_t keep_rows;
    /* Set if the rows would normally be kept.  The oldest then go first, whatever
     * their lane. */
    int is_early;
    uint32_t max_rows; /* maximum number of rows that one call examines */
    /* The purge cannot delete rows that are newer than the last running total in
     * outbox_sum.  Set this flag to write a new total first, so that those rows
     * can be deleted too. */
    int takes_newest;
    /* For each lane, the seq up to which its rows are already deleted.  The next
     * search starts there, so that it need not step over the old rows of other lanes
     * again.  Zero the array before the first call, and keep it between calls. */
    int64_t from[4];
    /* The fields below are the results of the last call. */
    int64_t deleted;
    int64_t delivered;   /* of those; counted only with is_early */
    int more;            /* call again: more rows may be ready to delete */
    int awaits_receipts; /* call again later: rows are unconfirmed */
};

/* Deletes up to p->max_rows settled rows from the log, in the caller's write
 * transaction.  synchronous = NORMAL is enough: if a power cut undoes the
 * deletion, it is simply repeated.  The call updates *p, so if the transaction
 * rolls back, the caller must restore the old *p. */
POSTBAG_CHECK int postbag__purge(
    struct db *db, struct purge *p, const struct moment *now);

/* Estimates the topic and payload bytes of the rows that every destination has
 * settled, but that are still in the log.
 *
 * The estimate assumes that the log has no gaps.  But lanes are purged separately,
 * so a row can be deleted before an older row of another lane.  The estimate is then
 * too high. */
POSTBAG_CHECK int postbag__purge_kept_bytes(struct db *db, int64_t *out);

#endif
