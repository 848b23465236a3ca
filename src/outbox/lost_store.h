/* SPDX-License-Identifier: MIT */
/*
 * The SQL for the table outbox_lost, which records which rows were dropped, and
 * why.  The table has three kinds of entry.
 *
 * An *exact entry* (exact = 1) lists a range of dropped seqs.  A destination has
 * at most POSTBAG__LOST_MOST exact entries.  Beyond that, a trigger merges the
 * oldest into a summary.
 *
 * A *summary* only counts the drops for one reason.  These drops go straight into
 * a summary:
 * - Rows that the coalescing trigger deletes.
 * - Log rows that the relay drops to free disk space (sender/eviction.h).
 * - Coalesced rows whose seqs the relay could not keep track of.  Between two
 *   saves of its cursor, a lane remembers at most 16 ranges of such rows.  Further
 *   rows widen the last range, which may then be inexact (lane_gain in lane.h).
 * - Messages that were delivered once, queued to be sent again, and then dropped.
 *
 * A *cover* is for dropped rows that are still in the log, but whose seqs are
 * unknown.  If only a summary counted these rows, the view outbox_status would
 * show them as published.  So a cover lists a range, like an exact entry.  The
 * range is wide enough to include the dropped rows, and so includes other rows
 * too.
 *
 * Listings show every row in a cover's range as dropped.  Resending, receipts and
 * the archive export ignore covers, and treat those rows as not dropped.
 * discarded_store.h keeps the discarded ones from being sent.
 *
 * The counts can be too high:
 * - With receipts, a restart or a resend can count a message again if only a summary has
 *   it, because the relay cannot see that it was never sent.
 * - A message without a PUBACK can count although the broker has it.
 * - A detach counts all messages above the saved cursor, even delivered ones.  In each
 *   lane where it drops any, messages that await a receipt become dead instead.
 */
#ifndef POSTBAG_SRC_LOST_STORE_H
#define POSTBAG_SRC_LOST_STORE_H

#include "outbox/dest.h"
#include "outbox/lane.h"
#include "schema/fragments.h"

/* All reasons for a drop, as an SQL list (see docs/database-format.md). */
#define POSTBAG__LOST_REASONS \
    "'ttl', 'limit', 'coalesced', 'detached', 'discarded', 'dead_overflow'," \
    " 'damaged'"

/* SQL condition: this entry of outbox_lost has the reason 'limit', but its range
 * includes a row that was not dropped.
 *
 * The drop_oldest trigger of earlier releases writes such entries.  For example,
 * it drops rows 10 to 20, but spares row 15, because row 15 and the new message
 * have the same value in the column `coalesce`.  The trigger still records the
 * whole range from 10 to 20. */
#define POSTBAG__LOST_IS_TOO_WIDE \
    "(exact AND reason = 'limit' AND EXISTS (SELECT 1 FROM outbox o" \
    " WHERE o.seq BETWEEN lo AND hi AND o.priority = 0" \
    " AND ifnull(o.dest = outbox_lost.dest, 1)))"

/* SQL FROM and WHERE clauses.  They select the log rows that the view outbox_status
 * shows as published for destination ?1.  The log's alias is `o`. */
#define POSTBAG__LOST_FROM_PUBLISHED \
    " FROM outbox o CROSS JOIN outbox_dest d ON d.name = ?1" \
    " CROSS JOIN outbox_cursor c ON c.dest = ?1 AND c.lane = o.priority" \
    " LEFT JOIN outbox_held h ON h.dest = ?1 AND h.seq = o.seq" \
    " WHERE " POSTBAG__ROW_STATE(POSTBAG__LOST_COVERS_ROW) " = 'published'"

/* Records dropped rows in outbox_lost.  Call it in the transaction that counts them
 * in the ledger.  If an entry with the same reason ends right before the rows, that
 * entry is extended.  Rows that are not consecutive, or were delivered before, get
 * no exact entry.  They are added to the summary for `reason`. */
POSTBAG_CHECK int postbag__lost_note(const struct dest *d,
    const struct lost *lost, const char *reason, int64_t at_ms);

/* Records dropped rows in a new entry that lists the range from lost->lo to
 * lost->hi.  Unlike postbag__lost_note, it does so even if some rows in that range
 * were not dropped. */
POSTBAG_CHECK int postbag__lost_note_range(const struct dest *d,
    const struct lost *lost, const char *reason, int64_t at_ms);
/* Creates a cover for n dropped rows whose seqs are unknown.  A dropped row that is
 * still in the log looks delivered until an entry lists its seq.  Any row that
 * looks delivered could therefore be one of the n rows, so the cover's range spans
 * all rows that look delivered.
 *
 * The summary for `reason` must already count the n rows.  This function moves
 * their count from the summary to the cover. */
POSTBAG_CHECK int postbag__lost_cover(
    const struct dest *d, const char *reason, int64_t n);

/* Looks for an entry of outbox_lost that wrongly lists a row as dropped
 * (POSTBAG__LOST_IS_TOO_WIDE).  Only entries that overlap the seqs (after, upto]
 * count.  Returns 1 if there is one, 0 if not, or an error. */
POSTBAG_CHECK int postbag__lost_is_too_wide(
    const struct dest *d, int64_t after, int64_t upto);
/* Corrects the entries that wrongly list a row as dropped
 * (POSTBAG__LOST_IS_TOO_WIDE).  It merges them into the summary entry, which lists
 * no seqs.  Call it before the cursor passes a wrongly listed row.  Otherwise the
 * view outbox_status would show that row as dropped. */
POSTBAG_CHECK int postbag__lost_correct(const struct dest *d);

#endif
