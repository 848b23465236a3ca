/* SPDX-License-Identifier: MIT */
/*
 * The cursor and the look-ahead of each lane (outbox/lane.h).
 *
 * A cursor is the settled prefix of its lane.  It moves in RAM, in
 * postbag__cursor_settle, and is saved after ack_batch rows or ack_delay_ms:
 * that bounds both the flash writes and the duplicates after the process dies.
 * Unsaved rows count towards max_rows and max_bytes, so a save is also due when
 * they reach a quarter of either limit.  A save is not synced, so a power cut
 * can undo several.  Cursors and crash marks commit together.  Between two
 * saves, a lane sends at most 2 * window + 1 new rows, or more with batches.
 *
 * The reservation (sent_hi) is committed before any row above it is sent,
 * dropped or passed.  Triggers drop and count rows only above it, so no row is
 * settled twice.  A probe from beyond the look-ahead (retry/pass.c) settles
 * nothing, so it needs no reservation.
 *
 * The reservation is lowered while the link is down, so that triggers can drop
 * more.  With receipts it is synced before bulk is sent, so that a power cut
 * exposes no unconfirmed row to drop_oldest.
 */
#ifndef POSTBAG_SRC_SENDER_CURSOR_H
#define POSTBAG_SRC_SENDER_CURSOR_H

#include "outbox/lane.h"
#include "sender/context.h"
#include "sender/crash_marks.h"
#include "sender/delivery_log.h"
#include "sender/flow.h"
#include "sender/pauses.h"

struct cursor {
    struct sender_context *ctx;
    struct delivery_log *log;
    const struct pauses *pauses;
    struct flow *flow;

    int64_t newest;     /* highest seq of the log at the last refresh */
    int64_t unsaved_us; /* time of the first unsaved move; 0: none */
    int64_t synced_hi;  /* the bulk reservation that is known to be on disk */
    int64_t save_rows, save_bytes; /* thresholds that make a save due */
    uint32_t saves;                /* lets other parts notice a save */
    int is_offline;
    int is_stalled[POSTBAG__LANES]; /* the lane waits for receipts */
    struct lane lanes[POSTBAG__LANES];
    struct crash_marks marks;
    /* The newest seq in outbox_overtaken; see retain_order.h. */
    int64_t overtaken_to;
};

POSTBAG_CHECK int postbag__cursor_init(struct cursor *c);
/* Continue at the saved cursors: load, refresh, then begin. */
POSTBAG_CHECK int postbag__cursor_load(struct cursor *c);
POSTBAG_CHECK int postbag__cursor_refresh(struct cursor *c);
POSTBAG_CHECK int postbag__cursor_begin(struct cursor *c);
void postbag__cursor_abandon(struct cursor *c);
void postbag__cursor_set_offline(struct cursor *c, int is_offline);
void postbag__cursor_set_stalled(struct cursor *c, int lane, int is_stalled);
/* Does the log have unsettled rows? */
int postbag__cursor_has_backlog(const struct cursor *c);
/* Returns the seq up to which all lanes are settled.  With only_saved, rows that a
 * crash would bring back do not count as settled. */
int64_t postbag__cursor_passed(const struct cursor *c, int only_saved);

/* Fill a lane's look-ahead.  newest_held: the highest seq in outbox_held. */
POSTBAG_CHECK int postbag__cursor_scan(
    struct cursor *c, int lane, int64_t newest_held);
/* Call before a reserved row is sent.  Syncs the WAL if necessary, so that a
 * power cut cannot undo the transaction that put the row.  With receipts the
 * reservation must be on disk too, because it protects unconfirmed rows from
 * drop_oldest. */
POSTBAG_CHECK int postbag__cursor_sync(struct cursor *c, int lane, int64_t seq);
/* Allow sending up to seq; commits only if the reservation is used up. */
POSTBAG_CHECK int postbag__cursor_reserve(
    struct cursor *c, int lane, int64_t seq);
/* Settle a row, and move the cursor over the settled prefix. */
void postbag__cursor_settle(
    struct cursor *c, int lane, struct entry *e, enum outcome outcome);
/* Settle a row as expired, damaged or discarded.  It stays unsettled, and
 * unsent, until all older rows of its lane are settled. */
POSTBAG_CHECK int postbag__cursor_drop(
    struct cursor *c, int lane, struct entry *e, enum outcome why);
POSTBAG_CHECK int postbag__cursor_save(
    struct cursor *c, int64_t now_us, int force);
int64_t postbag__cursor_deadline(const struct cursor *c);
/* A clean stop, in one commit: save, clear the crash marks, free the lease. */
POSTBAG_CHECK int postbag__cursor_release(struct cursor *c);

#endif
