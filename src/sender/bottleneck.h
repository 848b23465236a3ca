/* SPDX-License-Identifier: MIT */
/*
 * Logs once if a limit on the messages in flight makes the backlog grow.
 *
 * A full send window proves nothing, because a slow link fills it too.  So the limit
 * is blamed only if the PUBACKs take little longer than on an empty link.
 */
#ifndef POSTBAG_SRC_SENDER_BOTTLENECK_H
#define POSTBAG_SRC_SENDER_BOTTLENECK_H

#include "sender/cursor.h"
#include "sender/flow.h"

struct bottleneck {
    /* The state at the start of the period that is being observed. */
    int64_t began_us, backlog;
    uint32_t delivered;
    /* The state at the end of the last step. */
    int64_t stepped_us;
    uint32_t used;
    enum flow_limit reached;

    int64_t full_us; /* how long a message has waited for room in the period */
    int64_t
        flight_us; /* the sum of all packets' times in flight in the period */
    int is_logged;
};

/* Call at the end of each step that may send. */
void postbag__bottleneck_step(struct bottleneck *b, const struct flow *f,
    const struct cursor *c, int64_t now_us);

#endif
