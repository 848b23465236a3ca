/* SPDX-License-Identifier: MIT */
/*
 * Owns the records of retained values in outbox_meta: which value each broker
 * has or will have, and which row carries a topic's newest value.
 * docs/database-format.md describes them.  Needs the store's lock.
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
/* After a new session's request: a topic that awaits its first value has none. */
void records_rule_out_awaited(struct bridge_context *ctx, struct route *broker);
/* In the transaction, directly after its row was stored.  For the way in, call
 * the next function too, once all sections have compared. */
int records_note_stored(struct bridge_context *ctx, const struct crossing *c);
/* The broker has this value.  keeps_row: it is the one on record. */
int records_note_seen(struct bridge_context *ctx, struct route *broker,
    const struct postbag_frame *f, int keeps_row);
/* 1 if this row of the inbox must lose RETAIN, 0 if not, or an error. */
int records_is_overtaken(struct store *s, const struct route *r,
    const char *topic, int64_t arrival, int is_retry);

/* These use the open transaction, or else one of their own. */

/* The other side may have lost this broker's values.  1 if there were any. */
int records_forget_crossings(
    struct bridge_context *ctx, const struct route *broker);
/* Before each subscription: settle which of our values the broker has. */
int records_prepare(struct bridge_context *ctx, struct route *broker);
/* After a replay: delete the records of values that the broker no longer has.
 * *has_more: a clear is on its way. */
int records_sweep(
    struct bridge_context *ctx, struct route *broker, int *has_more);
/* Delete those of removed sections and of rows that are gone. */
int records_sweep_orphans(struct bridge_context *ctx);
/* 1 if the database has any, 0 or an error. */
int records_exist(struct db *db);

#endif
