/* SPDX-License-Identifier: MIT */
/*
 * SQL for receipts: which delivered messages the consumer has yet to confirm.
 *
 * Each lane has a second cursor, confirmed <= acked, at which the purge stops.
 * Unconfirmed messages outside that range are copies in outbox_owed.  A trigger
 * puts a held row there when it is delivered.
 *
 * Functions that write run in the caller's fenced transaction.
 */
#ifndef POSTBAG_SRC_RECEIPT_STORE_H
#define POSTBAG_SRC_RECEIPT_STORE_H

#include "outbox/lane.h"
#include "outbox/row.h"
#include "postbag/admin.h"
#include "schema/receipt_schema.h"

/* ---- switching ---- */

/* Call after each takeover.  Migrates the database if needed, starts at `acked`
 * if receipts were off, and loads the cursors. */
POSTBAG_CHECK int postbag__receipt_on(
    struct db *db, const char *dest, int64_t confirmed[POSTBAG__LANES]);
/* Is there anything for postbag__receipt_off to do?  1, 0 or an error. */
POSTBAG_CHECK int postbag__receipt_is_on(struct db *db, const char *dest);
/* One step of switching off; repeat it while postbag__receipt_is_on.  Queues a
 * batch of unconfirmed messages as replays and adds their number to *requeued.
 * The last destination returns the database to schema 1. */
POSTBAG_CHECK int postbag__receipt_off(
    struct db *db, const char *dest, int64_t wall_ms, int64_t *requeued);

/* ---- the cursor ---- */

/* Stores min(confirmed, acked), so write `acked` first.  Costs one page. */
POSTBAG_CHECK int postbag__receipt_save(
    struct db *db, const char *dest, int lane, int64_t confirmed);
/* Moves the cursor towards `acked` without a receipt, by making a batch of
 * unconfirmed rows dead letters.  1: call again, 0: done, or an error. */
POSTBAG_CHECK int postbag__receipt_abandon(
    struct db *db, const char *dest, int lane, int64_t wall_ms);

/* ---- unconfirmed messages ---- */

struct unconfirmed {
    int64_t seq;
    const char *topic; /* valid during the callback */
    int lane;
    uint32_t bytes; /* topic and payload */
    int attempts;   /* sends from the held table; 0 for a log row */
};

/* A result other than 0 ends the listing, which returns it. */
typedef int unconfirmed_fn(void *ctx, const struct unconfirmed *row);

struct lane_range {
    int lane;
    int64_t after, upto;
};

/* The log rows in the range that were delivered to the destination and are not
 * owed, in order.  `upto` must not pass the saved `acked`. */
POSTBAG_CHECK int postbag__receipt_list(struct db *db, const char *dest,
    struct lane_range range, unconfirmed_fn *each, void *ctx);
POSTBAG_CHECK int postbag__receipt_list_owed(
    struct db *db, const char *dest, unconfirmed_fn *each, void *ctx);

/* Fills in the fields about receipts, by the saved cursors. */
POSTBAG_CHECK int postbag__receipt_status(struct db *db, const char *dest,
    const struct moment *now, struct postbag_status *out);

/* Copies a log row to outbox_owed, so that the cursor may pass it. */
POSTBAG_CHECK int postbag__receipt_owe(
    struct db *db, const char *dest, int64_t seq);
/* 1 and the owed row, 0, or an error. */
POSTBAG_CHECK int postbag__receipt_fetch_owed(struct db *db, const char *dest,
    int64_t seq, struct arena *arena, struct row *out);
/* Deletes an owed row, if there is one. */
POSTBAG_CHECK int postbag__receipt_forget(
    struct db *db, const char *dest, int64_t seq);
/* Moves an owed row, or copies a log row, to outbox_held as a replay without
 * RETAIN.  is_dead: as a dead letter with the error "no receipt". */
POSTBAG_CHECK int postbag__receipt_requeue(
    struct db *db, const char *dest, int64_t seq, int is_dead, int64_t wall_ms);

#endif
