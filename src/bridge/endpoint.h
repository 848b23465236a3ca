/* SPDX-License-Identifier: MIT */
/*
 * An endpoint is the bridge's use of one broker connection, local or remote.  It
 * keeps track of the MQTT session, subscribes so that the broker repeats its
 * retained values, and sends the messages that bypass the database (direct.h).  It
 * runs on the connection's thread.
 */
#ifndef POSTBAG_SRC_BRIDGE_ENDPOINT_H
#define POSTBAG_SRC_BRIDGE_ENDPOINT_H

#include "bridge/reader.h"

struct endpoint {
    /* The endpoint also takes its context, broker and link from this struct. */
    struct subscriptions subscriptions;
    struct reader reader;
    /* The name under which the session's filters are stored.  For the remote
     * broker, the server's number is appended to it. */
    char session[256];
    /* The limit on messages in flight, for the messages that bypass the
     * database.  The endpoint's owner sets it. */
    unsigned window;
    /* The generation number of the last connection whose session was recorded in
     * the database. */
    uint32_t prepared;
    int64_t opened_us;
    int64_t subscribe_us; /* earliest time for the next SUBSCRIBE */
    int has_asked;        /* we have subscribed on this connection */
    int lacks_filters;
    int is_blocked;
    struct throttle failures;
    /* Counts refusals, to limit how often they are logged. */
    struct meter_problem refusals;
};

int endpoint_open(struct endpoint *e, struct bridge_context *ctx,
    struct route *broker, const char *log_name);
void endpoint_close(struct endpoint *e);

/* Call this whenever the link enters a new phase.  With may_defer, PUBACKs may be
 * delayed so that several messages are stored in one transaction. */
void endpoint_observe(struct endpoint *e, enum link_phase phase, int may_defer);
/* Call this after each step of the link.  It subscribes if needed, and sends
 * queued messages.  With is_down, forwarding is reported as blocked.  Returns when
 * to call again. */
int64_t endpoint_step(struct endpoint *e, int64_t now_us, int is_down);
/* Queues a retained "1" or "0" on `topic`, to report whether the link is up.
 * Returns OK or an error. */
int endpoint_send_state(struct endpoint *e, const char *topic, int is_up);
/* Handles the result of sending a message that bypassed the database.  Runs on the
 * transport's thread. */
void endpoint_settled(struct endpoint *e, uint32_t token, int err, int reason);

#endif
