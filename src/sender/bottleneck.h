/* SPDX-License-Identifier: MIT */
/*
 * Logs once if a limit on the messages in flight, or a full link, makes the backlog
 * grow.
 *
 * A full send window proves nothing, because a slow link fills it too.  So the limit
 * is blamed only if the PUBACKs take little longer than on an empty link.  The link
 * is blamed if they take much longer, or if the bulk limit holds the messages back.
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
    int is_link_full; /* the bulk limit or the spacing holds the next packet back */

    /* For how long in the period the window, the link, or either one was full. */
    int64_t window_full_us, link_full_us, full_us;
    /* The sum of all packets' times in flight in the period. */
    int64_t flight_us;
    /* In this many periods in a row, the backlog has grown on a full link. */
    int slow_periods;
    int is_logged;
};

/* Call at the end of each step that may send. */
void postbag__bottleneck_step(struct bottleneck *b, const struct flow *f,
    const struct cursor *c, int64_t now_us);

#endif
