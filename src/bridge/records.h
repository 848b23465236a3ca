/* SPDX-License-Identifier: MIT */
/*
 * Keeps the records of retained values in outbox_meta, from which retained.h
 * decides whether a value that a broker replays must cross.
 * schema/meta_keys.h lists their keys.  These invariants hold:
 *
 * 1. A broker's record of a topic has a hash of the value that the broker is
 *    last known to have, or will have once the record's carrier (a row of the
 *    outbox or the inbox) is delivered.  It is written only if a rule takes the
 *    topic from that broker.  A clear deletes it, but not while that clear is
 *    on its way to the broker.
 * 2. A forwarded row with RETAIN commits together with its records, or not at
 *    all.  The exception is the remote broker's record on the way in: it stays
 *    unchanged if any section must wait or rejects the message for good.
 * 3. A replay is compared with what was delivered before its subscription, not
 *    since; records_prepare notes that.  A value that ours was still to replace
 *    does not cross, or the two brokers would swap their values.
 * 4. For each forwarded row with RETAIN that may still be sent, its topic has
 *    an order record with position >= the row's seq or arrival.  A row below
 *    that position loses RETAIN if it could arrive after the newer value.
 *
 * A missing record of a value costs a resend.  A wrong one hides a change or
 * lets an old value replace a newer one.  It is wrong from the time a broker
 * changes or loses a value unseen until a replay shows that; docs/forwarding.md
 * lists what no replay shows.
 *
 * A value that we restored at the local broker counts as one that came in, so a
 * new rule does not send it to another topic.  A local value that no rule
 * retains remotely, as with retain = no, stays until the remote one changes.
 *
 * Beyond 100,000 records of one broker, or order records of one direction, all
 * of those are deleted, which breaks invariant 4 for the rows that wait.  Calls
 * need the store's lock, except records_exist.
 *
 * Tests: sim_bridge, sim_bridge_failures, cli_forward_retained.
 */
#ifndef POSTBAG_SRC_BRIDGE_RECORDS_H
#define POSTBAG_SRC_BRIDGE_RECORDS_H

#include "bridge/context.h"

/* A retained value on its way through a section. */
struct crossing {
    struct route *route;
    enum side from;
    const char *topic[2]; /* by side */
    const struct postbag_frame *frame;
};

/* Completes `facts`, whose origin and is_own are set, and counts a possible loss.
 * Returns an enum retained_action, or an error. */
int records_decide(struct bridge_context *ctx, const struct crossing *c,
    struct retained_facts *facts);
/* 1 if a value that this broker would replay is about to be replaced by ours. */
int records_are_awaited(struct bridge_context *ctx, const struct route *broker);
/* Call this when a new session subscribes.  A topic that still awaits its first
 * value from us cannot be in the replay. */
void records_rule_out_awaited(struct bridge_context *ctx, struct route *broker);
/* Records a crossing.  Call it in the transaction, directly after the row was
 * stored.  For the way in, also call records_note_seen once all sections have
 * compared the value. */
int records_note_stored(struct bridge_context *ctx, const struct crossing *c);
/* Records that the broker has this value.  With keeps_row, the record keeps its
 * carrier if the payload is unchanged. */
int records_note_seen(struct bridge_context *ctx, struct route *broker,
    const struct postbag_frame *f, int keeps_row);
/* 1 if this row of the inbox must lose RETAIN, 0 if not, or an error. */
int records_is_overtaken(struct store *s, const struct route *r,
    const char *topic, int64_t arrival, int is_retry);

/* These begin a transaction if they must write.  The first two can also use an
 * open one; the sweeps cannot. */

/* Marks this broker's values as not crossed, because the other side may have
 * lost them.  Returns 1 if there were any. */
int records_forget_crossings(
    struct bridge_context *ctx, const struct route *broker);
/* Call this before each subscription.  It notes which of our values the broker
 * has received. */
int records_prepare(struct bridge_context *ctx, struct route *broker);
/* After a replay: delete the records of values that the broker no longer has.
 * *has_more: a clear is on its way. */
int records_sweep(
    struct bridge_context *ctx, struct route *broker, int *has_more);
/* Deletes the records of removed sections and of rows that are gone. */
int records_sweep_orphans(struct bridge_context *ctx);
/* Returns 1 if the database has any records, 0 if not, or an error. */
int records_exist(struct db *db);

#endif
