/* SPDX-License-Identifier: MIT */
/* The state that all parts of one database's bridge share.
 *
 * Take locks in this order:
 * 1. the transport's lock
 * 2. store.lock
 * 3. an intake's queue_lock, or routes.lock
 * 4. the lock of a struct direct
 * 5. host.lock */
#ifndef POSTBAG_SRC_BRIDGE_CONTEXT_H
#define POSTBAG_SRC_BRIDGE_CONTEXT_H

#include "base/error.h"
#include "base/lesser.h"
#include "base/mem.h"
#include "bridge/host.h"
#include "bridge/routes.h"
#include "bridge/store.h"

struct bridge_context {
    struct host host;
    struct store store;
    struct routes routes;
    struct peer remote;
};

/* Many functions of the bridge have a parameter `broker`.  For a local broker, it
 * points to the route of that broker's [forward] section.  For the remote broker,
 * it is NULL. */
static inline enum side side_of(const struct route *broker)
{
    return broker != NULL ? LOCAL : REMOTE;
}

static inline struct peer *peer_of(
    struct bridge_context *ctx, struct route *broker)
{
    return broker != NULL ? &broker->local : &ctx->remote;
}

static inline void wake_storage(
    struct bridge_context *ctx, struct route *broker)
{
    ctx->host.port->wake(ctx->host.port->ctx, peer_of(ctx, broker)->wake);
}

static inline void wake_link(struct bridge_context *ctx, struct route *broker)
{
    if (broker != NULL)
        wake_storage(ctx, broker);
    else
        host_wake(&ctx->host);
}

static inline void ask_for_replay(
    struct bridge_context *ctx, struct route *broker)
{
    peer_of(ctx, broker)->must_subscribe = 1;
    wake_link(ctx, broker);
}

#endif
