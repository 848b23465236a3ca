/* SPDX-License-Identifier: MIT */
/*
 * One broker connection: a link and the transport's callbacks.  The callbacks
 * run on the transport's threads and pass each event to the direction that is
 * attached for it.  With a single connection, both directions are attached.
 */
#ifndef POSTBAG_SRC_CONNECTION_H
#define POSTBAG_SRC_CONNECTION_H

#include "engine/context.h"
#include "mqtt/link.h"
#include "mqtt/result_queue.h"

/* Returns OK to acknowledge the message. */
typedef int connection_receiver(
    void *arg, uint32_t generation, const struct postbag_frame *f);

/* Runs on the transport's thread.  Must not block or use the database. */
typedef void connection_listener(void *arg, const struct postbag_frame *f);

/* A subscription whose messages are not commands and are not stored. */
struct listener {
    connection_listener *deliver; /* NULL: there is none */
    void *arg;
    struct postbag_subscription request;
    uint32_t generation; /* the connection of the last SUBSCRIBE */
    unsigned unanswered; /* consecutive requests without an answer */
    int is_pending;
};

/* A part outside the engine that shares the outbound connection: the bridge.
 * It subscribes through the link, and is the link's observer. */
struct subscriber {
    /* These run on the transport's thread.  The engine ignores claimed
       messages.  `receive` also sees unclaimed messages, because PUBACKs must
       be sent in order. */
    int (*claims)(void *arg, const struct postbag_frame *f);
    int (*receive)(void *arg, const struct postbag_frame *f, int is_claimed);
    /* Gets the results of the subscriber's own sends.  Their tokens are at
       least SUBSCRIBER_TOKEN, and less than twice that. */
    void (*settled)(void *arg, uint32_t token, int err, int reason);
    /* After each step of the link.  Returns when to call again. */
    int64_t (*step)(void *arg, int64_t now_us);
};

enum {
    /* FlashMQ queues no more than this for us.  Messages that cannot be stored
       yet wait in TCP's buffers, not in our memory. */
    RECEIVE_MAX = 512,
    SUBSCRIBER_TOKEN = 0x1000
};

struct connection {
    const struct engine_context *ctx;
    struct link link;
    struct postbag_transport_events events;
    struct result_queue *results; /* NULL: nothing is published here */
    connection_receiver *receive; /* NULL: no command is accepted here */
    void *receive_arg;
    struct listener listener;
    /* Set before the link starts, or NULL.  Its arg is link.observer. */
    const struct subscriber *subscriber;
    int64_t subscriber_us;   /* the subscriber's deadline */
    enum link_change change; /* what this step did to the link */
    /* the last connection that was dropped to refuse a command */
    atomic_uint refused_generation;
};

/* transport may be NULL.  max_payload is the database's. */
void postbag__connection_init(struct connection *c,
    const struct engine_context *ctx, const char *name,
    struct postbag_transport *transport, uint32_t max_payload);
/* Queue the results of sends in `results`.  will_topic may be NULL. */
void postbag__connection_attach_outbound(struct connection *c,
    struct result_queue *results, const char *will_topic,
    const char *will_payload);
/* Ask for a persistent session, and pass incoming messages to `receive`. */
void postbag__connection_attach_inbound(
    struct connection *c, connection_receiver *receive, void *arg);
/* Subscribe to `filter`, which is borrowed, on every connection, and pass its
 * messages to `deliver`.  Call before the link starts. */
void postbag__connection_listen(struct connection *c, const char *filter,
    connection_listener *deliver, void *arg);
/* Step the subscriber, and send the listener's SUBSCRIBE if it is due.  Call
 * after both directions were polled. */
void postbag__connection_subscribe(struct connection *c, int64_t now_us);
/* If the broker refused the filter, ask once more in the next step. */
void postbag__connection_listen_again(struct connection *c);
/* Count and log an unsolicited message.  `advice` ends the log line.  Returns
 * OK: refusing it would end the connection and interrupt other work. */
int postbag__connection_drop(
    struct connection *c, const struct postbag_frame *f, const char *advice);
/* The link's state, as named in the live state. */
const char *postbag__connection_state(const struct connection *c);

#endif
