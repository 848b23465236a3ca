/* SPDX-License-Identifier: MIT */
/*
 * Follows a broker's replay of its retained values on one connection: which
 * messages belong to it, when it is over, and which topics it had.  No I/O.
 *
 * MQTT marks neither a replay nor its end.  The transport marks it by a
 * Subscription Identifier, but some brokers omit or replace that.  What holds on
 * all: a replay comes soon after the SUBACK, once per topic and filter.
 *
 * Two cases stay ambiguous.  A late or redelivered part of a replay can be
 * mistaken for a new message.  A new message that the broker takes between our
 * two SUBSCRIBE packets gets the mark; we notice only if its topic was in the
 * replay.  An MQTT 5 broker without Subscription Identifiers replays only to a
 * new subscription, and may send one copy for each overlapping filter.
 */
#ifndef POSTBAG_SRC_BRIDGE_REPLAY_H
#define POSTBAG_SRC_BRIDGE_REPLAY_H

#include "bridge/retained.h"
#include "postbag/transport.h"

/* Start with zeros. */
struct replay {
    int was_marked;     /* this broker has marked a replay before */
    int was_cut;        /* the last replay was cut off, so parts may repeat */
    int has_overflowed; /* a full store cut it off; repeats would never end */
    /* Subscription Identifiers: seen on some messages; omitted on replays */
    int has_ids, omits_ids;
    int is_first;    /* this is the connection's first replay */
    int is_expected; /* the subscription may cause a replay */
    int has_session; /* session resumed, so the values should still exist */
    int is_complete; /* a topic that is not listed has no value */
    int64_t asked_us, round_trip_us;
    int64_t active_us; /* when the last part came; INT64_MAX: before SUBACK */
    uint32_t *topics;  /* a hash table, with a count in the low bits */
    size_t size, used;
};

/* Before each connection.  is_over: the last replay was read to its end. */
void replay_reset(struct replay *r, int is_over, int is_full);
/* Call these before each SUBSCRIBE and after its answer. */
void replay_asked(struct replay *r, int64_t now_us);
void replay_answered(struct replay *r, int64_t now_us, int has_filters);
/* Returns when the replay counts as over, unless more of it comes. */
int64_t replay_end_us(const struct replay *r);

/* Classifies a message.  Call it for each, in order.  `filters` is the number
 * of our filters that match it. */
enum origin replay_classify(struct replay *r, const struct postbag_frame *f,
    unsigned hints, unsigned filters, int64_t at_us);

/* `topic` is the hash_text of a topic.  replay_rule_out notes that we knew of
 * no value for it, so the replay should have none.  replay_lacks returns 1 if
 * the replay is complete and the topic is not listed. */
void replay_rule_out(struct replay *r, uint64_t topic);
int replay_lacks(const struct replay *r, uint64_t topic);
/* Frees the list.  Afterwards no topic is lacking. */
void replay_drop_list(struct replay *r);

#endif
