/* SPDX-License-Identifier: MIT */
/*
 * When the transport may keep frames back for the next PUBACK: only
 * where those come so densely that CPUs bound the rate, and not the link.
 */
#include "base/abi.h"
#include "sender/sender.h"

/* More than a window of 64 gets from a round trip of 16 ms. */
enum { PUBACKS_PER_MS = 4 };
enum { SILENCE_US = 1000 };

void postbag__sender_cork(struct sender *s, int64_t now_us)
{
    struct postbag_transport *transport = s->link->transport;
    struct cork_watch *c = &s->cork;
    int is_dense = postbag__burst_is_on(
        &c->pubacks, now_us, s->delivered / PUBACKS_PER_MS);
    unsigned is_on;

    if (c->delivered != s->delivered)
        c->until_us = now_us + SILENCE_US;
    c->delivered = s->delivered;
    is_on = is_dense && now_us < c->until_us;
    if (is_on == c->is_on || !POSTBAG__TRANSPORT_HAS(transport->ops, cork))
        return;
    c->is_on = is_on;
    transport->ops->cork(transport, is_on);
}

int64_t postbag__sender_cork_deadline(const struct sender *s)
{
    return s->cork.is_on ? s->cork.until_us : INT64_MAX;
}
