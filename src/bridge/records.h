/* SPDX-License-Identifier: MIT */
/*
 * Keeps records of retained values in the table outbox_meta.
 * schema/meta_keys.h lists their keys.  There are two kinds of record.
 *
 * A *value record* has a hash of one broker's retained value on one topic.
 * After a SUBSCRIBE, a broker sends its retained values, which is called a
 * *replay*.  retained.h uses the value records to decide which of those must be
 * forwarded.
 *
 * An *order record* keeps an old retained value from replacing a newer one.  It
 * has the position (seq or arrival number) of a topic's newest forwarded row
 * with RETAIN.
 *
 * A *carrier* is the outbox or inbox row that forwards a retained value.
 *
 * These invariants hold:
 *
 * 1. A value record describes the last value that the broker is known to have.
 *    While a carrier is on its way to the broker, the record describes the
 *    carrier's value.  A record exists only if a rule forwards the topic from
 *    that broker.
 * 2. A forwarded row with RETAIN commits together with its records, or not at
 *    all.  See records_note_stored for the one exception.
 * 3. A replayed value is ignored if our own value for that topic had not yet
 *    reached the broker when we subscribed.  Suppose that the broker replays A
 *    while we are still forwarding B to it.  The record already describes B, so A
 *    looks like a change.  But if we forwarded A, this broker would end up with B,
 *    and the other broker with A.
 * 4. While a forwarded row with RETAIN may still be sent, its topic has an
 *    order record, whose position is at least that of the row.  Suppose that the
 *    row has seq 5 and the record says 8.  The topic then has a newer value.  So
 *    row 5 loses RETAIN if it could reach the broker after the newer value.
 *
 * A missing value record is harmless: the value is just sent again.  A wrong
 * one hides a change, or lets an old value replace a newer one.  A record
 * becomes wrong when a broker changes or loses a value without our seeing it.
 * It stays wrong until a replay shows the change.  The brokers can still differ
 * afterwards in these cases:
 * - Both sides changed the value at once, or during an outage.
 * - We missed a deletion, as when our session had expired.
 * - A broker crashed and returned to its last save.
 * - A broker lost its data, and the link failed just as we reconnected.
 * - The message lost RETAIN in a retry or resend, was refused, or expired.
 *
 * The number of records is limited: see enforce_limit in records.c.
 *
 * All functions except records_exist need the store's lock.
 *
 * Tests: sim_bridge, sim_bridge_failures, cli_forward_retained.
 */
#ifndef POSTBAG_SRC_BRIDGE_RECORDS_H
#define POSTBAG_SRC_BRIDGE_RECORDS_H

#include "bridge/context.h"

/* A message that is being forwarded from one broker to the other. */
struct crossing {
    struct route *route;
    enum side from;
    /* The topic at each broker, indexed by LOCAL and REMOTE. */
    const char *topic[2];
    const struct postbag_frame *frame;
};

/* Decides what to do with a message that may be a replay of an old retained value.
 * Returns an enum retained_action, or an error.  The caller sets facts->origin and
 * facts->is_own, and this function sets the other fields.
 *
 * Sometimes a message is dropped on the mere guess that it is a replay.  The metric
 * forward_guesses counts those messages. */
int records_decide(struct bridge_context *ctx, const struct crossing *c,
    struct retained_facts *facts);
/* Returns 1 if a retained value that we forward to this broker is still waiting in
 * the outbox or the inbox, 0 if none is, or an error. */
int records_are_awaited(struct bridge_context *ctx, const struct route *broker);
/* Finds the topics whose first value from us is still on its way to this broker.
 * We do not expect the broker to retain anything on these topics yet, so the
 * function calls replay_rule_out for each.  That helps to distinguish new messages
 * from replayed retained values.
 *
 * Call this when we subscribe in a new MQTT session. */
void records_rule_out_awaited(struct bridge_context *ctx, struct route *broker);
/* Records that a retained value is being forwarded.  Call it in the transaction
 * that stored the message, directly after the row was added.
 *
 * For a message from a local broker, this function updates that broker's record.
 * If the option `retain` is on, it updates the remote broker's record too.
 *
 * For a message from the remote broker, it updates only the local broker's record.
 * To update the remote broker's record, call records_note_seen once all [forward]
 * sections have handled the message.  Skip that call if any section must wait
 * (RETAINED_WAIT) or rejects the message for good. */
int records_note_stored(struct bridge_context *ctx, const struct crossing *c);
/* Records that the broker has the retained value `f`.
 *
 * Set keeps_row if records_decide returned RETAINED_RECORD for `f`.  If the payload
 * is unchanged, the new record then keeps the previous record's carrier.  In all
 * other cases, the new record has no carrier.
 *
 * The carrier is the outbox or inbox row that forwarded the value.  It shows which
 * broker the value came from, and whether the value has reached the other one. */
int records_note_seen(struct bridge_context *ctx, struct route *broker,
    const struct postbag_frame *f, int keeps_row);
/* Returns 1 if the inbox row `arrival` must lose RETAIN, because a newer value of
 * its topic may have been published first.  Otherwise returns 0 or an error. */
int records_is_overtaken(struct store *s, const struct route *r,
    const char *topic, int64_t arrival, int is_retry);

/* Transactions for the functions below:
 * - records_forget_crossings and records_prepare write in the caller's transaction.
 *   If none is open, they use their own.
 * - records_sweep and records_sweep_orphans always use their own transactions, so
 *   none may be open when you call them. */

/* Marks the retained values that came from `broker` as not yet forwarded, so that
 * they will be forwarded again.  Call this when the receiving broker may have lost
 * those values.  Returns 1 if any value was marked, 0 if none was, or an error. */
int records_forget_crossings(
    struct bridge_context *ctx, const struct route *broker);
/* Call this before each SUBSCRIBE.  It notes which of the retained values that we
 * forward to this broker have already arrived there. */
int records_prepare(struct bridge_context *ctx, struct route *broker);
/* Deletes the records of retained values that the broker no longer has.  Call this
 * after the broker has sent its retained values for a SUBSCRIBE.
 *
 * A record must stay while we are forwarding an empty retained message to clear
 * its topic.  If a record stays for this reason, the function sets *has_more, and
 * must be called again later. */
int records_sweep(
    struct bridge_context *ctx, struct route *broker, int *has_more);
/* Deletes the records that are no longer needed.  The top of this file explains the
 * two kinds.
 * - A value record is deleted if no [forward] section uses its broker any more.
 *   But it stays while its carrier is a due or dead inbox row.
 * - An order record is deleted once its row and all older rows are gone.
 *
 * This function also enforces the limit on the number of order records. */
int records_sweep_orphans(struct bridge_context *ctx);
/* Returns 1 if the database has any records of forwarded retained values, 0 if
 * not, or an error. */
int records_exist(struct db *db);

#endif
