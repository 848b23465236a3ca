/* SPDX-License-Identifier: MIT */
/*
 * One broker connection: a link and the transport's callbacks.  The callbacks
 * run on the transport's threads and pass each event to the direction that is
 * attached for it.
 */
#ifndef POSTBAG_SRC_CONNECTION_H
#define POSTBAG_SRC_CONNECTION_H

#include "engine/context.h"
#include "mqtt/link.h"
#include "mqtt/mailbox.h"

/* Returns OK to acknowledge the message. */
typedef int connection_receiver(
    void *arg, uint32_t generation, const struct postbag_frame *f);

struct connection {
    const struct engine_context *ctx;
    struct link link;
    struct postbag_transport_events events;
    struct mailbox *results;      /* NULL: nothing is published here */
    connection_receiver *receive; /* NULL: no command is accepted here */
    void *receive_arg;
};

/* transport may be NULL.  max_payload is the database's. */
void postbag__connection_init(struct connection *c,
    const struct engine_context *ctx, const char *name,
    struct postbag_transport *transport, uint32_t max_payload);
/* Queue the results of sends in `results`.  will_topic may be NULL. */
void postbag__connection_attach_outbound(struct connection *c,
    struct mailbox *results, const char *will_topic, const char *will_payload);
/* Ask for a persistent session, and pass incoming messages to `receive`. */
void postbag__connection_attach_inbound(
    struct connection *c, connection_receiver *receive, void *arg);
/* Count and log a message that nobody wants; advice ends the log line.  Returns
 * OK: refusing it would end the connection and interrupt other work. */
int postbag__connection_drop(
    struct connection *c, const struct postbag_frame *f, const char *advice);
/* The link's state, as named in the live state. */
const char *postbag__connection_state(const struct connection *c);

#endif
