/* SPDX-License-Identifier: MIT */
/*
 * Records in outbox_meta which retained values each broker has.  retained.h uses
 * the records to decide whether a value that a broker replays must be forwarded.
 * schema/meta_keys.h lists their keys.
 *
 * Terms in this file:
 * - A *replay* is the retained values that a broker sends after a SUBSCRIBE.
 * - A *carrier* is the outbox or inbox row that forwards a retained value.
 * - A *clear* is an empty retained message, which deletes the topic's value.
 * - A *value record* has a hash of one broker's retained value on one topic.
 * - An *order record* has the position (seq or arrival number) of a topic's newest
 *   forwarded row with RETAIN.
 *
 * These invariants hold:
 *
 * 1. A value record describes the last value that the broker is known to have.
 *    While a carrier is on its way to the broker, the record describes the
 *    carrier's value.  A record exists only if a rule forwards the topic from that
 *    broker.  A clear deletes the record.  If we forward the clear, the record
 *    stays until the clear has reached the broker.
 * 2. A forwarded row with RETAIN commits together with its records, or not at all.
 *    There is one exception, for a message from the remote broker.  If any
 *    [forward] section must wait or rejects the message for good, the remote
 *    broker's record stays unchanged.
 * 3. A replay is compared only with the values that were delivered before its
 *    SUBSCRIBE; records_prepare notes which those are.  If our own value for the
 *    topic was then still on its way, the replayed value is not forwarded.
 *    Otherwise the two brokers would swap their values.
 * 4. While a forwarded row with RETAIN may still be sent, its topic has an order
 *    record.  The record's position is at least that of the row.  A row below that
 *    position loses RETAIN if it could arrive after the newer value.
 *
 * A missing value record is harmless: the value is just sent again.  A wrong one
 * hides a change, or lets an old value replace a newer one.  A record becomes wrong
 * when a broker changes or loses a value without our seeing it.  It stays wrong
 * until a replay shows the change.  docs/forwarding.md lists the changes that no
 * replay shows.
 *
 * Two special cases:
 * - A value that we restored at the local broker counts as coming from the remote
 *   broker.  So a rule that is added later does not forward it to another topic.
 * - A local value may be forwarded without RETAIN, as with retain = no.  The local
 *   broker then keeps that value until the remote value changes.
 *
 * If one broker has more than 100,000 value records, all of them are deleted.  The
 * same limit applies to the order records of each direction.  Deleting those breaks
 * invariant 4 for the rows that are waiting.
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
/* Call this when a new session subscribes.  It finds the topics on which this
 * broker has no retained value yet, because our first value is still on its way.  A
 * message on such a topic cannot be a replay, so this function calls
 * replay_rule_out for the topic. */
void records_rule_out_awaited(struct bridge_context *ctx, struct route *broker);
/* Records that a retained value is being forwarded.  Call it in the transaction
 * that stored the message, directly after the row was added.  For a message from
 * the remote broker, also call records_note_seen once all [forward] sections have
 * handled it. */
int records_note_stored(struct bridge_context *ctx, const struct crossing *c);
/* Records that the broker has the retained value `f`.
 *
 * Set keeps_row if `f` is recorded but not forwarded (RETAINED_RECORD).  The
 * new value record then keeps the old record's carrier, provided that the
 * payload is unchanged.  In all other cases, the new record has no carrier.
 * Later comparisons use the carrier to find out which broker the value came
 * from, and whether it has reached the other broker. */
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

/* Call this when the other broker may have lost its retained values.  It marks the
 * values of `broker` as not yet forwarded, so that they will be forwarded again.
 * Returns 1 if it marked any, 0 if not, or an error. */
int records_forget_crossings(
    struct bridge_context *ctx, const struct route *broker);
/* Call this before each SUBSCRIBE.  It notes which of the retained values that we
 * forward to this broker have already arrived there. */
int records_prepare(struct bridge_context *ctx, struct route *broker);
/* Deletes the records of retained values that the broker no longer has.  Call it
 * after the broker has sent its retained values for a SUBSCRIBE.
 *
 * A record must stay while we are forwarding a clear (an empty retained message) on
 * its topic.  The function then sets *has_more, and must be called again later. */
int records_sweep(
    struct bridge_context *ctx, struct route *broker, int *has_more);
/* Deletes two kinds of records that are no longer needed:
 * - The value records of brokers that no [forward] section uses any more.  Such a
 *   record stays while its carrier is due or dead in the inbox.
 * - Order records.  One is deleted once its row and all older rows are gone.
 *
 * It also enforces the limit on the number of order records. */
int records_sweep_orphans(struct bridge_context *ctx);
/* Returns 1 if the database has any records of forwarded retained values, 0 if
 * not, or an error. */
int records_exist(struct db *db);

#endif
