/* SPDX-License-Identifier: MIT */
/*
 * A replay is the retained values that a broker sends after a SUBSCRIBE.  This
 * module follows the replay on one connection.  It decides which messages
 * belong to the replay and when the replay is over, and it lists the replay's
 * topics.  It does no I/O.
 *
 * MQTT does not say which messages belong to a replay, or when a replay ends.
 * So the transport sends two SUBSCRIBE packets for a filter.  The first asks
 * for the retained values, and its Subscription Identifier marks them as
 * replayed.  The second sets another identifier for the later messages.
 *
 * Some brokers omit or replace the mark.  For those we rely on two facts: a
 * replay comes soon after the SUBACK, and it has at most one message for each
 * topic and matching filter.
 *
 * Two mistakes remain possible:
 * - A replayed message that is late or redelivered can be taken for a new one.
 * - A new message gets the mark if it reaches the broker between the two
 *   SUBSCRIBE packets.  It is then taken for a replayed one, unless the replay
 *   has already had a message on that topic.  If the link fails between the two
 *   packets, all messages of the outage get the mark.
 *
 * If an MQTT 5 broker does not support Subscription Identifiers, it sends a
 * replay only for a new subscription.  It may then send a value once for each
 * filter that matches.
 */
#ifndef POSTBAG_SRC_BRIDGE_REPLAY_H
#define POSTBAG_SRC_BRIDGE_REPLAY_H

#include "bridge/retained.h"
#include "postbag/transport.h"

/* Tracks a replay: the retained values that a broker sends after a SUBSCRIBE.
 * Initialize it with zeros. */
struct replay {
    /* Set once this broker has marked a replayed value with our Subscription
     * Identifier. */
    int was_marked;
    /* Set if a disconnect cut the last replay short, so that parts of it may come
     * again. */
    int was_cut;
    /* Set if the last replay was cut short because the outbox or inbox was full.
     * Forwarding the same values again would only fill that table again. */
    int has_overflowed;
    /* `has_ids`: the broker has put a Subscription Identifier on some message.
     * `omits_ids`: it leaves the identifier off the retained values that it
     * replays. */
    int has_ids, omits_ids;
    int is_first; /* this is the connection's first SUBSCRIBE */
    /* Set if the broker may answer the latest SUBSCRIBE with retained values. */
    int is_expected;
    /* Set if the broker resumed our session.  A broker that has kept the session
     * has probably kept its retained values too. */
    int has_session;
    /* Set if `topics` is complete: the broker has retained values only on the
     * topics in that table. */
    int is_complete;
    int64_t asked_us, round_trip_us;
    /* When the SUBACK or the latest replayed message came; INT64_MAX before the
     * SUBACK. */
    int64_t active_us;
    /* A hash table of the topics on which retained messages have arrived.  The
     * low bits of each entry count that topic's messages. */
    uint32_t *topics;
    size_t size, used;
};

/* Resets the state for the next connection.  The flags describe the connection that
 * has just ended:
 * - is_over: it received all retained values.
 * - is_full: some of its incoming messages could not be stored. */
void replay_reset(struct replay *r, int is_over, int is_full);
/* Call replay_asked before each SUBSCRIBE, and replay_answered after its SUBACK. */
void replay_asked(struct replay *r, int64_t now_us);
void replay_answered(struct replay *r, int64_t now_us, int has_filters);
/* Returns the time at which the replay will count as finished, unless more retained
 * values arrive before then. */
int64_t replay_end_us(const struct replay *r);

/* Decides whether a message is newly published, or a retained value that the
 * broker repeats after a SUBSCRIBE.  Call it for each message, in order.
 * `filters` is the number of our filters that match the message. */
enum origin replay_classify(struct replay *r, const struct postbag_frame *f,
    unsigned hints, unsigned filters, int64_t at_us);

/*
 * In the next two functions, `topic` is the result of hash_text for a topic.
 *
 * replay_rule_out notes that we expect no replayed value on the topic, because as
 * far as we know the broker retains nothing there.
 *
 * replay_lacks returns 1 if the replay had no value on the topic.  Call it after
 * the replay has finished.
 */
void replay_rule_out(struct replay *r, uint64_t topic);
int replay_lacks(const struct replay *r, uint64_t topic);
/* Frees the table of topics.  replay_lacks then returns 0 for every topic. */
void replay_drop_list(struct replay *r);

#endif
