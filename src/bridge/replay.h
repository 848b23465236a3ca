/* SPDX-License-Identifier: MIT */
/*
 * Follows a broker's replay of its retained values on one connection: which
 * messages belong to it, when it is over, and which topics it had.  No I/O.
 *
 * MQTT marks neither a replay nor its end.  The transport marks it by a
 * Subscription Identifier, but some brokers omit or replace that.  What holds on
 * all: a replay comes soon after the SUBACK, once per topic and filter.
 *
 * Two cases stay ambiguous.  A late or redelivered part of a replay can pass for
 * a new message.  A new message that the broker takes between our two SUBSCRIBE
 * packets gets the mark; we notice only if its topic was in the replay.
 * An MQTT 5 broker without Subscription Identifiers replays only to a new
 * subscription, and may send one copy for each overlapping filter.
 */
#ifndef POSTBAG_SRC_BRIDGE_REPLAY_H
#define POSTBAG_SRC_BRIDGE_REPLAY_H

#include "bridge/retained.h"
#include "postbag/transport.h"

/* Start with zeros. */
struct replay {
    int was_marked;         /* ever, by this broker */
    int was_cut;            /* the last one, so parts of it may come again */
    int has_overflowed;     /* cut by a full store: repeats would never end */
    int has_ids, omits_ids; /* on some messages; on replays */
    int is_first;           /* of this connection */
    int is_expected;        /* a subscription may bring one */
    int has_session;        /* so the broker should still have its values */
    int is_complete;        /* a topic that is not listed has no value */
    int64_t asked_us, round_trip_us;
    int64_t active_us; /* when the last part came; INT64_MAX: before SUBACK */
    uint32_t *topics;  /* a hash table, with a count in the low bits */
    size_t size, used;
};

/* Before each connection.  is_over: the last replay was read to its end. */
void replay_reset(struct replay *r, int is_over, int is_full);
/* Around each SUBSCRIBE. */
void replay_asked(struct replay *r, int64_t now_us);
void replay_answered(struct replay *r, int64_t now_us, int has_filters);
/* When it counts as over, unless more of it comes. */
int64_t replay_end_us(const struct replay *r);

/* For each message in turn.  filters: how many of ours match it. */
enum origin replay_classify(struct replay *r, const struct postbag_frame *f,
    unsigned hints, unsigned filters, int64_t at_us);

/* By the hash_text of a topic. */
void replay_rule_out(struct replay *r, uint64_t topic); /* we knew no value */
int replay_lacks(const struct replay *r, uint64_t topic);
/* Frees the list.  Afterwards no topic is lacking. */
void replay_drop_list(struct replay *r);

#endif
