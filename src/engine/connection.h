/* SPDX-License-Identifier: MIT */
/*
 * One broker connection: a link and the transport's callbacks.  The callbacks
 * run on the transport's threads.  They pass the results of sends to the
 * outbound side of the engine, and incoming commands to the inbound side.  If
 * the engine has only one connection, both sides are attached to it.
 */
#ifndef POSTBAG_SRC_CONNECTION_H
#define POSTBAG_SRC_CONNECTION_H

#include "engine/context.h"
#include "mqtt/link.h"
#include "mqtt/result_queue.h"

/* Handles an incoming message.  Returns POSTBAG_OK if the message is to be
 * acknowledged. */
typedef int connection_receiver(
    void *arg, uint32_t generation, const struct postbag_frame *f);

/* Handles a message of the listener's subscription.  It runs on the transport's
 * thread, and must not block or use the database. */
typedef void connection_listener(void *arg, const struct postbag_frame *f);

/* An extra subscription, which the relay uses to get receipts from the back end.
 * Its messages are not commands and are not stored. */
struct listener {
    /* NULL if the connection has no listener */
    connection_listener *deliver;
    void *arg;
    struct postbag_subscription request;
    /* The value of link.generation when the last SUBSCRIBE was sent. */
    uint32_t generation;
    unsigned unanswered; /* consecutive SUBSCRIBEs without an answer */
    int is_pending;
};

/* The callbacks of the bridge, which forwards messages between two brokers.  The
 * bridge is outside the engine, but makes its own subscriptions on the engine's
 * outbound connection.  Each callback gets link.observer as its `arg`. */
struct subscriber {
    /* `claims` and `receive` run on the transport's thread.
     * - `claims` returns 1 if an incoming message is for the bridge.  The engine
     *   then ignores that message.
     * - `receive` gets every incoming message, claimed or not.  The bridge needs to
     *   see them all, to keep the PUBACKs in the order in which the messages
     *   arrived. */
    int (*claims)(void *arg, const struct postbag_frame *f);
    int (*receive)(void *arg, const struct postbag_frame *f, int is_claimed);
    /* Gets the result of each message that the bridge has sent.  The bridge's
     * messages are recognized by their tokens, which are at least SUBSCRIBER_TOKEN
     * and less than twice that value. */
    void (*settled)(void *arg, uint32_t token, int err, int reason);
    /* Runs after each step of the link.  Returns the time of the next call. */
    int64_t (*step)(void *arg, int64_t now_us);
};

enum {
    /* The MQTT Receive Maximum that we announce.  It is large because the broker
     * FlashMQ also uses it to limit how many messages it queues for us.  A large
     * value costs us no memory: commands that cannot be stored yet wait in TCP's
     * buffers. */
    RECEIVE_MAX = 512,
    SUBSCRIBER_TOKEN = 0x1000
};

struct connection {
    const struct engine_context *ctx;
    struct link link;
    struct postbag_transport_events events;
    /* NULL if this connection does not publish */
    struct result_queue *results;
    /* NULL if this connection takes no commands */
    connection_receiver *receive;
    void *receive_arg;
    struct listener listener;
    /* The bridge's callbacks, or NULL if no bridge shares the connection.  Set this
     * before the link starts. */
    const struct subscriber *subscriber;
    int64_t subscriber_us; /* when subscriber->step is next due */
    /* Whether the link came up or went down in this step. */
    enum link_change change;
    /* To refuse a command, we close the connection.  This is the link.generation of
     * the last connection that we closed for that reason.  That disconnect must not
     * be blamed on the broker or on an outgoing message. */
    atomic_uint refused_generation;
};

/* Initializes *c.  `transport` may be NULL.  `max_payload` is the payload limit
 * that is stored in the database. */
void postbag__connection_init(struct connection *c,
    const struct engine_context *ctx, const char *name,
    struct postbag_transport *transport, uint32_t max_payload);
/* Makes this the connection that publishes.  The result of each send is queued in
 * `results`.  will_topic may be NULL. */
void postbag__connection_attach_outbound(struct connection *c,
    struct result_queue *results, const char *will_topic,
    const char *will_payload);
/* Ask for a persistent session, and pass incoming messages to `receive`. */
void postbag__connection_attach_inbound(
    struct connection *c, connection_receiver *receive, void *arg);
/* Sets up the listener, an extra subscription for the back end's receipts.
 * After each connect, the listener subscribes to `filter`, and passes the
 * matching messages to `deliver`.  `filter` is borrowed.  Call this before the
 * link starts. */
void postbag__connection_listen(struct connection *c, const char *filter,
    connection_listener *deliver, void *arg);
/* Calls subscriber->step, and sends the listener's SUBSCRIBE if that is due.  Call
 * this after postbag__outbound_poll and postbag__inbound_poll. */
void postbag__connection_subscribe(struct connection *c, int64_t now_us);
/* If the broker has refused the listener's topic filter, this makes the next step
 * subscribe again. */
void postbag__connection_listen_again(struct connection *c);
/* Counts and logs an incoming message that nobody asked for.  `advice` is appended
 * to the log line.  Returns POSTBAG_OK, because refusing the message would end the
 * connection and interrupt other work. */
int postbag__connection_drop(
    struct connection *c, const struct postbag_frame *f, const char *advice);
/* Returns "off", "down", "connecting" or "up", for the relay's state file. */
const char *postbag__connection_state(const struct connection *c);

#endif
