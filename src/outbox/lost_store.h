/* SPDX-License-Identifier: MIT */
/*
 * SQL of outbox_lost, which records which rows were dropped, and why.  An exact
 * entry (exact = 1) lists a range of dropped seqs.  A destination has at most
 * POSTBAG__LOST_MOST exact entries.  Beyond that, a trigger merges the oldest into
 * the summary: one entry per reason, which only counts the drops.
 *
 * Some drops go straight into the summary: rows that the coalescing trigger
 * deletes, rows that gave way to make room, coalesced ranges beyond 15 per lane
 * between two cursor saves, and messages that had been delivered before.
 *
 * The view outbox_status shows a settled row as published unless an exact entry
 * spans it.  That would be wrong for dropped rows that are still stored, but whose
 * seqs are unknown.  They get a cover: an exact entry whose range has more rows
 * than the entry counts.  All listings show every row of that range as dropped.
 * Resending, receipts and the archive treat a cover like a summary.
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
 * includes a row that was not dropped.  The drop_oldest trigger of earlier
 * releases writes such entries.  It spares rows that have the new row's
 * `coalesce`, but still marks the range as exact. */
#define POSTBAG__LOST_IS_TOO_WIDE \
    "(exact AND reason = 'limit' AND EXISTS (SELECT 1 FROM outbox o" \
    " WHERE o.seq BETWEEN lo AND hi AND o.priority = 0" \
    " AND ifnull(o.dest = outbox_lost.dest, 1)))"

/* SQL FROM and WHERE clauses for the log rows o that the view outbox_status shows
 * as published for destination ?1. */
#define POSTBAG__LOST_FROM_PUBLISHED \
    " FROM outbox o CROSS JOIN outbox_dest d ON d.name = ?1" \
    " CROSS JOIN outbox_cursor c ON c.dest = ?1 AND c.lane = o.priority" \
    " LEFT JOIN outbox_held h ON h.dest = ?1 AND h.seq = o.seq" \
    " WHERE " POSTBAG__ROW_STATE(POSTBAG__LOST_COVERS_ROW) " = 'published'"

/* Records dropped rows in outbox_lost.  Call it in the transaction that counts
 * them.  If an entry with the same reason ends right before the rows, that entry
 * is extended.  Rows that are not consecutive, or were delivered before, are only
 * counted in the reason's summary entry. */
POSTBAG_CHECK int postbag__lost_note(const struct dest *d,
    const struct lost *lost, const char *reason, int64_t at_ms);

/* Records dropped rows in a new entry that lists the range from lost->lo to
 * lost->hi.  Unlike postbag__lost_note, it does so even if some rows in that range
 * were not dropped. */
POSTBAG_CHECK int postbag__lost_note_range(const struct dest *d,
    const struct lost *lost, const char *reason, int64_t at_ms);
/* Call this after n dropped rows with unknown seqs were counted in the summary
 * entry of `reason`.  They may still be in the log, and would be shown as
 * delivered.  So this moves them to an entry whose range spans all stored rows
 * that are shown as delivered. */
POSTBAG_CHECK int postbag__lost_cover(
    const struct dest *d, const char *reason, int64_t n);

/* Does an entry of outbox_lost that overlaps the seqs (after, upto] match
 * POSTBAG__LOST_IS_TOO_WIDE, and so list a row that was not dropped?  Returns 1, 0
 * or an error. */
POSTBAG_CHECK int postbag__lost_is_too_wide(
    const struct dest *d, int64_t after, int64_t upto);
/* Merges all entries that match POSTBAG__LOST_IS_TOO_WIDE into the summary entry,
 * which lists no seqs.  Call it before the cursor passes the rows that they list
 * wrongly, or the view outbox_status shows those rows as dropped. */
POSTBAG_CHECK int postbag__lost_correct(const struct dest *d);

#endif
