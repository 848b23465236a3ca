/* SPDX-License-Identifier: MIT */
/* See bottleneck.h. */
#include "sender/bottleneck.h"

#include "base/lesser.h"
#include "base/log.h"

enum { PERIOD_US = 20 * 1000 * 1000 };
/* With fewer packets in flight, the time to transmit one can pass for the round
 * trip. */
enum { FEW_PACKETS = 4 };

/* Returns how many seqs the slowest lane with work is behind the newest row. */
static int64_t backlog_of(const struct cursor *c)
{
    int64_t acked = c->newest;

    for (int i = 0; i < POSTBAG__LANES; i++)
        if (c->lanes[i].count > 0)
            acked = lesser(acked, c->lanes[i].acked);
    return c->newest - acked;
}

static int is_to_blame(const struct bottleneck *b, const struct flow *f,
    int64_t backlog, int64_t now_us)
{
    int64_t pubacks = f->delivered - b->delivered;

    /* PUBACKs come in bursts, so a backlog that keeps its size varies by a window. */
    return backlog > b->backlog + f->window.used &&
           b->full_us >= (now_us - b->began_us) / 10 * 9 &&
           b->flight_us < pubacks * f->quickest_us * 7 / 4;
}

static const char *remedy_for(const struct flow *f)
{
    const struct postbag_profile *p = f->ctx->profile;

    if (f->reached == FLOW_LIMIT_BYTES
            ? p->max_inflight_bytes != 0
            : p->max_inflight != 0 && f->allowed >= p->max_inflight)
        return "the service allows no more, so put fewer messages";
    if (f->reached == FLOW_LIMIT_BROKER &&
        postbag__flow_slots(f, 0) == f->window.capacity)
        return "raise the option window and the broker's Receive Maximum"
               " (mosquitto: max_inflight_messages)";
    if (f->reached == FLOW_LIMIT_BROKER)
        return "raise the broker's Receive Maximum"
               " (mosquitto: max_inflight_messages)";
    return f->reached == FLOW_LIMIT_BYTES ? "raise the option window_bytes"
                                          : "raise the option window";
}

static void log_limit(const struct flow *f)
{
    postbag__log(f->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "the backlog grows, because only %lu messages may be in flight and a"
        " round trip takes %lld ms: %s%s",
        (unsigned long)f->window.used, (long long)(f->quickest_us / 1000),
        remedy_for(f),
        sender_uses_receipts(f->ctx)
            ? ""
            : "; without receipts, a faster drain can overflow the broker");
}

void postbag__bottleneck_step(struct bottleneck *b, const struct flow *f,
    const struct cursor *c, int64_t now_us)
{
    int64_t passed_us = now_us - b->stepped_us;

    if (b->is_logged)
        return;
    b->flight_us += b->used * passed_us;
    if (b->reached != FLOW_LIMIT_NONE)
        b->full_us += passed_us;
    b->stepped_us = now_us;
    b->used = f->window.used;
    b->reached = f->reached == FLOW_LIMIT_BYTES && b->used < FEW_PACKETS
                     ? FLOW_LIMIT_NONE
                     : f->reached;
    if (b->reached == FLOW_LIMIT_NONE ||
        (b->began_us != 0 && now_us - b->began_us < PERIOD_US))
        return;
    if (b->began_us != 0 && is_to_blame(b, f, backlog_of(c), now_us)) {
        log_limit(f);
        b->is_logged = 1;
    }
    b->began_us = now_us;
    b->backlog = backlog_of(c);
    b->delivered = f->delivered;
    b->full_us = b->flight_us = 0;
}
