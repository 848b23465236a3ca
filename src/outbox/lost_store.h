/* SPDX-License-Identifier: MIT */
/*
 * SQL of outbox_lost: which rows were dropped, and why.  An exact entry names a
 * range of dropped rows.  A destination has at most POSTBAG__LOST_MOST exact
 * entries.  Beyond that, a trigger merges the oldest into a summary, which has
 * one entry per reason.
 *
 * Some drops go straight into the summary: rows coalesced by the trigger, rows
 * that yielded to make room, coalesced ranges beyond 15 per lane and cursor
 * save, and replays.
 *
 * The view outbox_status calls a stored row published unless an exact entry
 * spans it.  So dropped rows that are still stored but cannot be named get a
 * cover: an exact entry that spans more rows than it counts.  All listings show
 * these rows as dropped.  Replays, receipts and the archive treat a cover as a
 * summary.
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

/* An entry of outbox_lost for a limit spans a row that was not dropped.  The
 * released trigger for drop_oldest skips rows with the new row's `coalesce`,
 * but still marks its range as exact. */
#define POSTBAG__LOST_IS_TOO_WIDE \
    "(exact AND reason = 'limit' AND EXISTS (SELECT 1 FROM outbox o" \
    " WHERE o.seq BETWEEN lo AND hi AND o.priority = 0" \
    " AND ifnull(o.dest = outbox_lost.dest, 1)))"

/* A query of the stored rows o that the views call published for ?1. */
#define POSTBAG__LOST_FROM_PUBLISHED \
    " FROM outbox o CROSS JOIN outbox_dest d ON d.name = ?1" \
    " CROSS JOIN outbox_cursor c ON c.dest = ?1 AND c.lane = o.priority" \
    " LEFT JOIN outbox_held h ON h.dest = ?1 AND h.seq = o.seq" \
    " WHERE " POSTBAG__ROW_STATE(POSTBAG__LOST_COVERS_ROW) " = 'published'"

/* Records dropped rows, in the transaction that counts them.  If an entry of
 * the same reason ends right before them, it is extended.  Replays, and rows
 * that are not consecutive, go into the summary. */
POSTBAG_CHECK int postbag__lost_note(const struct dest *d,
    const struct lost *lost, const char *reason, int64_t at_ms);

/* Records them in a new exact entry, which is a cover if others lie between. */
POSTBAG_CHECK int postbag__lost_note_range(const struct dest *d,
    const struct lost *lost, const char *reason, int64_t at_ms);
/* Call it when the summary of `reason` has gained n rows that may still be stored.
 * Moves them into a cover of all stored rows that count as delivered. */
POSTBAG_CHECK int postbag__lost_cover(
    const struct dest *d, const char *reason, int64_t n);

/* Is an entry that overlaps (after, upto] too wide?  1, 0 or an error. */
POSTBAG_CHECK int postbag__lost_is_too_wide(
    const struct dest *d, int64_t after, int64_t upto);
/* Moves all such entries into the summary.  Call it before the cursor passes
 * their rows, or the view outbox_status shows those as dropped. */
POSTBAG_CHECK int postbag__lost_correct(const struct dest *d);

#endif
