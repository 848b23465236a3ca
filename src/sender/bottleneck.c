/* SPDX-License-Identifier: MIT */
/* See bottleneck.h. */
#include "sender/bottleneck.h"

#include "base/lesser.h"
#include "base/log.h"
#include "sender/bulk_limit.h"

enum { PERIOD_US = 20 * 1000 * 1000 };
/* With fewer packets in flight, the time to transmit one can pass for the round
 * trip. */
enum { FEW_PACKETS = 4 };
/* A gap in coverage looks like a full link in the periods in which it begins and ends.
 * In those between them, no PUBACK comes. */
enum { SLOW_PERIODS = 3 };
/* On a fast link, a busy CPU can delay the PUBACKs by this much. */
enum { QUEUE_US = 100 * 1000 };

/* Returns how many seqs the slowest lane with work is behind the newest row. */
static int64_t backlog_of(const struct cursor *c)
{
    int64_t acked = c->newest;

    for (int i = 0; i < POSTBAG__LANES; i++)
        if (c->lanes[i].count > 0)
            acked = lesser(acked, c->lanes[i].acked);
    return c->newest - acked;
}

static int is_most_of_period(
    const struct bottleneck *b, int64_t span_us, int64_t now_us)
{
    return span_us >= (now_us - b->began_us) / 10 * 9;
}

/* Have the period's PUBACKs taken less than this on average? */
static int is_quicker(
    const struct bottleneck *b, const struct flow *f, int64_t delay_us)
{
    return b->flight_us < (f->delivered - b->delivered) * delay_us;
}

static int is_window_to_blame(const struct bottleneck *b, const struct flow *f,
    int64_t backlog, int64_t now_us)
{
    /* PUBACKs come in bursts, so a backlog that keeps its size varies by a window. */
    return backlog > b->backlog + f->window.used &&
           b->reached != FLOW_LIMIT_NONE &&
           is_most_of_period(b, b->window_full_us, now_us) &&
           is_quicker(b, f, f->quickest_us * 7 / 4);
}

static int is_link_to_blame(const struct bottleneck *b, const struct flow *f,
    int64_t backlog, int64_t now_us)
{
    int64_t queued_us =
        greater(f->quickest_us * 7 / 4, f->quickest_us + QUEUE_US);

    if (backlog <= b->backlog || f->delivered == b->delivered)
        return 0;
    return is_most_of_period(b, b->link_full_us, now_us) ||
           (is_most_of_period(b, b->full_us, now_us) &&
               !is_quicker(b, f, queued_us));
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

static void log_link(const struct flow *f)
{
    postbag__log(f->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "the backlog grows, because the link is full or the broker is slow: %s",
        f->ctx->config->bundle_topic[0] != '\0'
            ? "put fewer or smaller messages"
            : "send fewer bytes with a file from postbag setup --metered;"
              " see docs/guides/cellular.md");
}

static void end_period(
    struct bottleneck *b, const struct flow *f, int64_t backlog, int64_t now_us)
{
    if (is_window_to_blame(b, f, backlog, now_us)) {
        log_limit(f);
        b->is_logged = 1;
    } else if (!is_link_to_blame(b, f, backlog, now_us)) {
        b->slow_periods = 0;
    } else if (++b->slow_periods == SLOW_PERIODS) {
        log_link(f);
        b->is_logged = 1;
    }
}

static int is_full(const struct bottleneck *b)
{
    return b->reached != FLOW_LIMIT_NONE || b->is_link_full;
}

void postbag__bottleneck_step(struct bottleneck *b, const struct flow *f,
    const struct cursor *c, int64_t now_us)
{
    int64_t passed_us = now_us - b->stepped_us;

    if (b->is_logged)
        return;
    b->flight_us += b->used * passed_us;
    if (b->reached != FLOW_LIMIT_NONE)
        b->window_full_us += passed_us;
    if (b->is_link_full)
        b->link_full_us += passed_us;
    if (is_full(b))
        b->full_us += passed_us;
    b->stepped_us = now_us;
    b->used = f->window.used;
    b->reached = f->reached == FLOW_LIMIT_BYTES && b->used < FEW_PACKETS
                     ? FLOW_LIMIT_NONE
                     : f->reached;
    b->is_link_full = !bulk_limit_allows(&f->bulk, &f->window) ||
                      f->paced_us == bulk_limit_ready_us(&f->bulk);
    if (!is_full(b) || (b->began_us != 0 && now_us - b->began_us < PERIOD_US))
        return;
    if (b->began_us != 0)
        end_period(b, f, backlog_of(c), now_us);
    b->began_us = now_us;
    b->backlog = backlog_of(c);
    b->delivered = f->delivered;
    b->window_full_us = b->link_full_us = b->full_us = b->flight_us = 0;
}
