/* SPDX-License-Identifier: MIT */
/*
 * The uplink lets forwarding use the engine's connection to the remote broker.
 *
 * Forwarding must subscribe on the same connection that publishes.  Only then does
 * the MQTT option No Local keep the broker from sending our own messages back to
 * us.
 *
 * The engine decides when to connect, and its thread does the uplink's work.
 */
#ifndef POSTBAG_SRC_BRIDGE_UPLINK_H
#define POSTBAG_SRC_BRIDGE_UPLINK_H

#include "bridge/endpoint.h"

/* What the [forward] sections require of the connection to the remote broker. */
struct uplink_needs {
    int is_active, has_way_in, has_session, has_transient;
    uint64_t digest;
};

struct uplink {
    struct bridge_context *ctx;
    struct endpoint endpoint;
    struct engine *engine;
    /* Set once the bridge has opened the database.  Until then, forwarding does
     * not use the connection. */
    atomic_int has_store;
    /* Set when the configuration was reloaded, so that `current` may be out of
     * date. */
    atomic_int may_differ;

    struct uplink_needs current;
    /* We sometimes reconnect on purpose, to make the broker resend messages that we
     * could not store.  This field saves link.ends, the count of failed and lost
     * connections, at that moment.  Closing on purpose does not raise the count.
     * So a higher count shows that a real outage has followed. */
    uint32_t refetch_ends;
    char state_topic[4096];
};

/* Hooks forwarding into the engine's connection.  Call it before the engine
 * starts. */
void uplink_attach(struct uplink *u, struct postbag *engine);
/* Call this, on any thread, after the forwarding rules have changed.  The engine
 * reconnects if the new rules require it. */
void uplink_follow_routes(struct uplink *u);

#endif
