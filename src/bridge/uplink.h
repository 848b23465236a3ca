/* SPDX-License-Identifier: MIT */
/*
 * The bridge's share of the engine's outbound connection, as its subscriber.  No
 * Local needs the way in on the connection that sends.  The engine decides when
 * to connect, and its thread steps the endpoint.
 */
#ifndef POSTBAG_SRC_BRIDGE_UPLINK_H
#define POSTBAG_SRC_BRIDGE_UPLINK_H

#include "bridge/endpoint.h"

/* What the sections need of a connection. */
struct uplink_needs {
    int is_active, has_way_in, has_session, has_transient;
    uint64_t digest;
};

struct uplink {
    struct bridge_context *ctx;
    struct endpoint endpoint;
    struct engine *engine;
    atomic_int has_store;  /* until it is set, the connection is not used */
    atomic_int may_differ; /* the sections have changed */

    struct uplink_needs current;
    uint32_t refetch_ends; /* the link's ends when is_refetching was set */
    char state_topic[4096];
};

/* Before the engine starts. */
void uplink_attach(struct uplink *u, struct postbag *engine);
/* After a change of the routes.  Reconnects if that is needed.  Any thread. */
void uplink_follow_routes(struct uplink *u);

#endif
