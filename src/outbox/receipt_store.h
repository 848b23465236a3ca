/* SPDX-License-Identifier: MIT */
/*
 * SQL for receipts: which delivered messages the consumer has yet to confirm.
 *
 * Each lane has a second cursor, confirmed <= acked, at which the purge stops.
 * Unconfirmed messages outside that range are copies in outbox_owed.  A trigger
 * puts a held row there when it is delivered.  Of the rows in both places, the
 * stored options (receipt_options.h) select those that need a receipt.
 *
 * Functions that write run in the caller's fenced transaction.
 *
 * An unconfirmed row is also copied there once most rows behind it are settled,
 * so that the purge goes on.  It is marked before the purge can take a row that
 * coalesces it.
 */
#ifndef POSTBAG_SRC_RECEIPT_STORE_H
#define POSTBAG_SRC_RECEIPT_STORE_H

#include "outbox/lost_store.h"
#include "outbox/wire_form.h"
#include "postbag/admin.h"
#include "schema/receipt_schema.h"

/* ---- switching ---- */

/* Call after each takeover.  Migrates the database if needed, starts at `acked`
 * if receipts were off, and loads the cursors. */
POSTBAG_CHECK int postbag__receipt_on(
    const struct dest *d, int64_t confirmed[POSTBAG__LANES]);
/* Does the destination use receipts?  1, 0 or an error. */
POSTBAG_CHECK int postbag__receipt_is_used(const struct dest *d);
/* Is there anything for postbag__receipt_off to do?  1, 0 or an error. */
POSTBAG_CHECK int postbag__receipt_is_on(const struct dest *d);

/* A transaction stops copying rows at this size, so that a small disk's WAL can
 * hold it. */
enum { RECEIPT_COPY_BYTES = 32768 };

struct receipt_change {
    const struct wire_rules *to; /* NULL: no message needs a receipt */
    int64_t wall_ms;
    /* Zero at first: */
    int64_t owed_after; /* the owed rows up to here are done */
    int64_t requeued;
    int has_copied; /* in the last step */
    int is_done;
};

/* One step from the stored rules to others; repeat it until is_done.  An
 * unconfirmed message becomes owed if it still needs a receipt.  Otherwise it
 * is queued as a replay, or dropped if a newer one has replaced it. */
POSTBAG_CHECK int postbag__receipt_change(
    const struct dest *d, struct receipt_change *c);
/* Turns receipts off, after postbag__receipt_change with `to` NULL.  If no
 * other destination uses them, the database returns to schema 1. */
POSTBAG_CHECK int postbag__receipt_off(const struct dest *d);

/* ---- the cursor ---- */

POSTBAG_CHECK int postbag__receipt_load(
    const struct dest *d, int64_t confirmed[POSTBAG__LANES]);
/* Stores min(confirmed, acked), so write `acked` first.  Costs one page. */
POSTBAG_CHECK int postbag__receipt_save(
    const struct dest *d, int lane, int64_t confirmed);
/* Moves the cursor towards `acked` without a receipt, by making a batch of
 * unconfirmed rows dead letters.  1: call again, 0: done, or an error. */
POSTBAG_CHECK int postbag__receipt_abandon(
    const struct dest *d, int lane, int64_t wall_ms);

/* ---- unconfirmed messages ---- */

/* In place of a lane: the owed rows of all lanes. */
enum { RECEIPT_OWED = POSTBAG__LANES };

struct lane_range {
    int lane;
    int64_t after, upto;
};

/* The row has its seq, topic, headers, priority, retain, lengths and age, and
 * is valid during the call.  A result other than 0 ends the listing, which
 * returns it. */
typedef int unconfirmed_fn(void *ctx, const struct row *row);

/* The rows in the range that were delivered and need a receipt, in order.  A
 * lane's range omits owed rows, and must not pass the saved `acked`. */
POSTBAG_CHECK int postbag__receipt_list(const struct dest *d,
    struct lane_range range, unconfirmed_fn *each, void *ctx);
/* Lists such rows in (after, upto], using the saved cursors: lane by lane, and
 * then the owed rows.  Lists nothing if receipts are off. */
POSTBAG_CHECK int postbag__receipt_list_all(const struct dest *d, int64_t after,
    int64_t upto, unconfirmed_fn *each, void *ctx);
/* Fills in the fields about receipts. */
POSTBAG_CHECK int postbag__receipt_status(
    const struct dest *d, const struct moment *now, struct postbag_status *out);

/* ---- one message ---- */

/* Copies a log row to outbox_owed, so that the cursor may pass it.  Returns about
 * how many bytes that took (0 if the row is already there), or an error. */
POSTBAG_CHECK int postbag__receipt_owe(const struct dest *d, int64_t seq);
/* Reads the owed copy, or else the log row.  Returns 1, 0 or an error. */
POSTBAG_CHECK int postbag__receipt_fetch(
    const struct dest *d, int64_t seq, struct arena *arena, struct row *out);
/* Has a newer message replaced it by coalescing?  1, 0 or an error. */
POSTBAG_CHECK int postbag__receipt_is_replaced(
    const struct dest *d, int64_t seq);
/* Deletes an owed row, if there is one. */
POSTBAG_CHECK int postbag__receipt_forget(const struct dest *d, int64_t seq);
/* Records in outbox_lost that the consumer will not get it.  The saved `acked`
 * must have passed it. */
POSTBAG_CHECK int postbag__receipt_drop(
    const struct dest *d, int64_t seq, const char *reason, int64_t wall_ms);
/* Moves an owed row, or copies a log row, to outbox_held as a replay without
 * RETAIN.  is_dead: as a dead letter with the error HELD_NO_RECEIPT. */
POSTBAG_CHECK int postbag__receipt_requeue(
    const struct dest *d, int64_t seq, int is_dead, int64_t wall_ms);

#endif
