/* SPDX-License-Identifier: MIT */
/*
 * The bridge's use of one link, local or remote: it keeps the session, asks for
 * replays and sends the direct queue.  Runs on the link's thread.
 */
#ifndef POSTBAG_SRC_BRIDGE_ENDPOINT_H
#define POSTBAG_SRC_BRIDGE_ENDPOINT_H

#include "bridge/reader.h"

struct endpoint {
    struct subscriptions subscriptions; /* has the context, broker and link */
    struct reader reader;
    /* the session's name; only its prefix if the broker is remote */
    char session[256];
    unsigned window;   /* most direct sends in flight; set by the owner */
    uint32_t prepared; /* the generation whose session was recorded */
    int64_t opened_us;
    int64_t subscribe_us; /* earliest time for the next SUBSCRIBE */
    int has_asked;        /* it has subscribed on this connection */
    int lacks_filters;
    int is_blocked;
    struct throttle failures;
    /* rate-limits the log lines about refusals */
    struct meter_problem refusals;
};

int endpoint_open(struct endpoint *e, struct bridge_context *ctx,
    struct route *broker, const char *log_name);
void endpoint_close(struct endpoint *e);

/* From the link's observer.  may_defer: PUBACKs may wait for a group. */
void endpoint_observe(struct endpoint *e, enum link_phase phase, int may_defer);
/* After each step of the link.  is_down counts as blocked.  Returns when to call
 * again. */
int64_t endpoint_step(struct endpoint *e, int64_t now_us, int is_down);
/* Queue a retained 1 or 0.  OK or an error. */
int endpoint_send_state(struct endpoint *e, const char *topic, int is_up);
/* The result of a direct send, on the transport's thread. */
void endpoint_settled(struct endpoint *e, uint32_t token, int err, int reason);

#endif
