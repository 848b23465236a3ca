/* SPDX-License-Identifier: MIT */
/*
 * A peer is the bridge's state for one broker, local or remote.  Other parts of
 * the bridge read this state.  They also set flags in it, as requests to the
 * code that connects to that broker.
 *
 * After a SUBSCRIBE, a broker sends its retained values.  We call this a
 * *replay*.
 */
#ifndef POSTBAG_SRC_BRIDGE_PEER_H
#define POSTBAG_SRC_BRIDGE_PEER_H

#include "bridge/direct.h"
#include "bridge/replay.h"

enum { LANES = 4 };

struct peer {
    /* Wakes the thread that stores this broker's messages. */
    struct postbag_wake *wake;
    struct direct direct;
    atomic_int is_up;
    /* This broker's messages cannot be stored, because a size limit is reached. */
    atomic_int is_store_full;
    /* We are reconnecting, to fetch the messages that could not be stored. */
    atomic_int is_refetching;
    /* This broker forbids some topics. */
    atomic_int has_blocked_topics;
    /* A request to subscribe again, so that the broker resends its retained
     * values. */
    atomic_int must_subscribe;
    atomic_int has_new_rows; /* the inbox has new rows for this broker */

    /* Hold the store's lock (store_lock) to read or write the fields below. */
    struct replay replay;
    /* Each lane's outbox cursor at our last SUBSCRIBE to the remote broker.  From
     * these cursors, we know which of our retained values the broker already had at
     * that time.  A local broker's peer does not use this field. */
    int64_t delivered[LANES];
    /* The seq of the oldest held message at the time of our last SUBSCRIBE.  A
     * cursor moves past held messages although they are undelivered.  So from
     * this seq on, the cursors in `delivered` do not prove that a message was
     * delivered. */
    int64_t first_held;
    /* Set once we know which retained values this broker has.  We know that when:
     * - the broker has finished sending them after our SUBSCRIBE, and
     * - we have stored all messages up to that point, including those that the
     *   broker had queued for our session. */
    int is_read;
    /* Set together with is_read, but not cleared by a disconnect.  It distinguishes
     * a reconnect from the first connection. */
    int was_read;
    /* Set if we skipped a retained value from this broker.  We could not compare
     * the value yet, because we had not read the retained values of the target, the
     * broker that it is forwarded to.  Once we have read them, we subscribe here
     * again to get the skipped value once more. */
    int awaits_target;
    /* When to delete the obsolete records of this broker's retained values. */
    int64_t sweep_us;
    /* Set if a subscription may lack the MQTT option No Local.  The broker can then
     * send our own messages back to us. */
    int may_echo;
};

#endif
