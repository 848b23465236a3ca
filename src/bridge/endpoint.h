/* SPDX-License-Identifier: MIT */
/*
 * An endpoint is the bridge's state for one broker connection, local or remote.
 * Its code runs on the connection's thread, and has three tasks:
 * - It keeps track of the MQTT session.
 * - It subscribes, which also makes the broker send its retained values.
 * - It sends the messages that bypass the database (direct.h).
 */
#ifndef POSTBAG_SRC_BRIDGE_ENDPOINT_H
#define POSTBAG_SRC_BRIDGE_ENDPOINT_H

#include "bridge/reader.h"

struct endpoint {
    /* The subscriptions on this connection.  This member also holds the endpoint's
     * pointers to its context, broker and link. */
    struct subscriptions subscriptions;
    struct reader reader;
    /* The name under which the database stores this session's topic filters.  The
     * remote broker can be a list of servers, each with its own session.  So for
     * the remote broker, the stored name also has the number of the connected
     * server (see prepare_session). */
    char session[256];
    /* How many of the messages that bypass the database (direct.h) may be in flight
     * at once.  The code that owns the endpoint sets this. */
    unsigned window;
    /* The link's `generation` when the MQTT session was last recorded in the
     * database.  This ensures that the session is recorded only once per
     * connection. */
    uint32_t prepared;
    int64_t opened_us;
    int64_t subscribe_us; /* earliest time for the next SUBSCRIBE */
    int has_asked;        /* we have subscribed on this connection */
    int lacks_filters;
    int is_blocked;
    /* The broker has refused a message because its topic is forbidden.  The
     * transport's thread sets this, and endpoint_step passes it on to the link. */
    atomic_int is_denied;
    struct throttle failures;
    /* Counts the messages that the broker refused, to limit how often a refusal is
     * logged. */
    struct meter_problem refusals;
};

int endpoint_open(struct endpoint *e, struct bridge_context *ctx,
    struct route *broker, const char *log_name);
void endpoint_close(struct endpoint *e);

/* Call this whenever the link enters a new phase.  With may_defer, PUBACKs may be
 * delayed so that several messages are stored in one transaction. */
void endpoint_observe(struct endpoint *e, enum link_phase phase, int may_defer);
/* Call this after each step of the link.  It subscribes if needed, and sends queued
 * messages.  Returns the time at which to call it again.
 *
 * Pass a nonzero is_down if this broker cannot take messages.  Forwarding is then
 * reported as blocked. */
int64_t endpoint_step(struct endpoint *e, int64_t now_us, int is_down);
/* Queues a retained "1" or "0" on `topic`, to report whether the link is up.
 * Returns OK or an error. */
int endpoint_send_state(struct endpoint *e, const char *topic, int is_up);
/* Handles the result of sending a message that bypassed the database.  Runs on the
 * transport's thread. */
void endpoint_settled(struct endpoint *e, uint32_t token, int err, int reason);

#endif
