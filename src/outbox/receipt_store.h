/* SPDX-License-Identifier: MIT */
/*
 * The SQL that tracks which delivered messages the back end has yet to confirm.
 *
 * An unconfirmed message is kept in one of two places:
 * - In the log.  Each lane has a cursor `confirmed`, which is never higher than its
 *   cursor `acked`.  The log keeps the rows between the two cursors.
 * - As a copy in the table outbox_owed.  Such a copy is called an owed row.
 *
 * Not every row in these two places needs a receipt.  The stored options
 * (receipt_options.h) say which rows need one.
 *
 * An owed row is created in these cases:
 * - A held row is delivered.  A trigger then makes the copy.
 * - A log row is still unconfirmed when most later rows are settled.  It is copied
 *   so that old log rows can be deleted.
 * - A resend has not arrived, and later rows of its key wait for it.  The copy keeps the
 *   number of attempts.
 *
 * If a newer row replaces an owed row by coalescing, the owed row is flagged as
 * replaced.  The flag preserves that fact after the newer row is deleted from
 * the log.
 *
 * Functions that write need a transaction from postbag__lease_begin.
 */
#ifndef POSTBAG_SRC_RECEIPT_STORE_H
#define POSTBAG_SRC_RECEIPT_STORE_H

#include "outbox/lost_store.h"
#include "outbox/wire_form.h"
#include "postbag/admin.h"
#include "schema/receipt_schema.h"

/* ---- turning receipts on and off ---- */

/* Turns receipts on; call it each time the relay acquires the lease.  Adds the
 * tables for receipts if needed, and fills the array `confirmed` with the seq
 * up to which each lane is confirmed.  If receipts were off, all settled rows
 * count as confirmed. */
POSTBAG_CHECK int postbag__receipt_on(
    const struct dest *d, int64_t confirmed[POSTBAG__LANES]);
/* Does the destination use receipts?  1, 0 or an error. */
POSTBAG_CHECK int postbag__receipt_is_used(const struct dest *d);
/* Returns 1 if postbag__receipt_off has work to do, 0 if not, or an error.  It has
 * work if this destination uses receipts, or if the receipt tables still exist
 * although no destination uses them. */
POSTBAG_CHECK int postbag__receipt_is_on(const struct dest *d);

/* A transaction stops copying unconfirmed rows after this many bytes, so that it
 * fits into the WAL on a small disk. */
enum { RECEIPT_COPY_BYTES = 32768 };

struct receipt_change {
    /* The new rules that decide which messages need a receipt.  NULL means that no
     * message needs one. */
    const struct wire_rules *to;
    int64_t wall_ms;
    /* The fields below track the progress.  Set them to zero before the first
     * step. */
    /* The rows of outbox_owed up to this seq have been checked against the new
     * rules. */
    int64_t owed_after;
    int64_t requeued;
    int has_copied; /* the last call has copied at least one row */
    int is_done;
};

/* Applies the new rules, c->to, to one batch of the messages that await a receipt.
 * Repeat the call until c->is_done.
 * - If the new rules also require a receipt for a message, the message is copied
 *   to outbox_owed and goes on waiting.
 * - Otherwise the relay will stop waiting, and never learn whether the message
 *   arrived.  So the message is queued to be sent again.  If coalescing has
 *   replaced it, it is dropped instead. */
POSTBAG_CHECK int postbag__receipt_change(
    const struct dest *d, struct receipt_change *c);
/* Turns receipts off.  First run postbag__receipt_change with c->to set to NULL.
 * If no other destination uses receipts, the database returns to schema 1. */
POSTBAG_CHECK int postbag__receipt_off(const struct dest *d);

/* ---- the cursor of confirmed rows ---- */

POSTBAG_CHECK int postbag__receipt_load(
    const struct dest *d, int64_t confirmed[POSTBAG__LANES]);
/* Saves the seq up to which the lane is confirmed.  The value is capped at the
 * lane's saved cursor `acked`, so save `acked` first.
 *
 * The call has two more effects on the lane:
 * - If coalescing has replaced an owed row with a newer log row, the owed row gets
 *   the flag RECEIPT_IS_REPLACED.
 * - If an earlier purge had to skip a log row, and that row is now confirmed, the
 *   row is deleted. */
POSTBAG_CHECK int postbag__receipt_save(
    const struct dest *d, int lane, int64_t confirmed);
/* Gives up on the receipts for one batch of the lane's unconfirmed rows.  The rows
 * become dead letters, and the cursor `confirmed` moves past them.  Returns 1 if
 * another call is needed, 0 if no row is left, or an error. */
POSTBAG_CHECK int postbag__receipt_abandon(
    const struct dest *d, int lane, int64_t wall_ms);

/* ---- unconfirmed messages ---- */

/* A special value for lane_range.lane.  It selects the rows in the table
 * outbox_owed, whatever their lane. */
enum { RECEIPT_OWED = POSTBAG__LANES };

struct lane_range {
    int lane;
    int64_t after, upto;
};

/* Called for each unconfirmed row that is listed.  Only the row's seq, topic, key,
 * headers, priority, retain, coalesces, lengths and times are set.  They are valid only
 * during the call.  Return 0 to continue.  Any other value ends the listing, and becomes
 * the listing's result. */
typedef int unconfirmed_fn(void *ctx, const struct row *row);

/* Calls `each`, in order, for the delivered rows in `range` that need a receipt.
 * Two rules apply if range.lane is a real lane rather than RECEIPT_OWED:
 * - The range must end at or before the lane's saved cursor.
 * - Rows that have a copy in outbox_owed are skipped. */
POSTBAG_CHECK int postbag__receipt_list(const struct dest *d,
    struct lane_range range, unconfirmed_fn *each, void *ctx);
/* Calls `each` for all unconfirmed rows with a seq in (after, upto], according to
 * the saved cursors.  The log rows come first, lane by lane, and then the copies
 * in outbox_owed.  Lists nothing if receipts are off. */
POSTBAG_CHECK int postbag__receipt_list_all(const struct dest *d, int64_t after,
    int64_t upto, unconfirmed_fn *each, void *ctx);
/* Goes back in the lane from the seq `upto`, over one stored receipt_window of the delivered
 * rows that need a receipt.  Returns 1 and sets *seq to the delivered row before them.  Returns
 * 0 if the log has none or no receipt options are stored, or an error. */
POSTBAG_CHECK int postbag__receipt_before_window(
    const struct dest *d, int lane, int64_t upto, int64_t *seq);
/* Fills in the fields about receipts. */
POSTBAG_CHECK int postbag__receipt_status(
    const struct dest *d, const struct moment *now, struct postbag_status *out);

/* ---- one message ---- */

/* Copies an unconfirmed log row to outbox_owed, where it awaits its receipt.  The
 * cursor `confirmed` may then pass the row.  Returns about how many bytes were
 * written, 0 if the copy already exists, or an error. */
POSTBAG_CHECK int postbag__receipt_owe(const struct dest *d, int64_t seq);
/* These raise and read the attempts of an owed row.  Unreadable attempts count as 0. */
POSTBAG_CHECK int postbag__receipt_count_attempt(
    const struct dest *d, int64_t seq);
int64_t postbag__receipt_attempts(const struct dest *d, int64_t seq);
/* Reads the message `seq` from outbox_owed, or from the log if it has no copy
 * there.  Returns 1, 0 if it is in neither, or an error. */
POSTBAG_CHECK int postbag__receipt_fetch(
    const struct dest *d, int64_t seq, struct arena *arena, struct row *out);
/* Has a newer message replaced the unconfirmed message `seq` by coalescing?
 * Returns 1, 0 or an error. */
POSTBAG_CHECK int postbag__receipt_is_replaced(
    const struct dest *d, int64_t seq);
/* Had the message `seq` got its receipt, before a resend took that back?  Returns 1,
 * 0 or an error. */
POSTBAG_CHECK int postbag__receipt_was_taken_back(
    const struct dest *d, int lane, int64_t seq);
/* Has the saved cursor passed at least `rows` later messages of the lane?  Returns 1, 0
 * or an error.  The result is 0 if the log or outbox_acks does not keep the message. */
POSTBAG_CHECK int postbag__receipt_is_overtaken(
    const struct dest *d, int lane, int64_t seq, uint32_t rows);
/* Records in outbox_late that the back end may have got the message `seq` as late as
 * wall_ms.  The lane's saved cursor must be at or above `seq`. */
POSTBAG_CHECK int postbag__receipt_note_late(
    const struct dest *d, int lane, int64_t seq, int64_t wall_ms);
/* Deletes the copy of the message `seq` from outbox_owed, if there is one. */
POSTBAG_CHECK int postbag__receipt_forget(const struct dest *d, int64_t seq);
/* Drops the unconfirmed message `seq`, and records in outbox_lost that the back
 * end will not get it.  The lane's saved cursor must be at or above `seq`. */
POSTBAG_CHECK int postbag__receipt_drop(
    const struct dest *d, int64_t seq, const char *reason, int64_t wall_ms);
/* Is an older message with the key and priority of the unconfirmed message `seq` held,
 * and not dead?  Returns 1, 0 or an error. */
POSTBAG_CHECK int postbag__receipt_follows_held(
    const struct dest *d, int64_t seq);
/* Queues the unconfirmed message `seq` in outbox_held, to be sent again without RETAIN
 * and in the order of its key.  Deletes any copy in outbox_owed.  With is_dead, the message becomes
 * a dead letter instead, with the error HELD_NO_RECEIPT. */
POSTBAG_CHECK int postbag__receipt_requeue(
    const struct dest *d, int64_t seq, int is_dead, int64_t wall_ms);

#endif
