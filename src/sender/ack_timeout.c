/* SPDX-License-Identifier: MIT */
/* See ack_timeout.h. */
#include "sender/ack_timeout.h"

#include <stddef.h>

void postbag__ack_timeout_restart(struct ack_timeout *p, int64_t now_us)
{
    p->since_us = now_us;
    p->is_half_seen = 0;
}

int64_t postbag__ack_timeout_deadline(
    const struct ack_timeout *p, int64_t wait_us)
{
    return p->since_us + (p->is_half_seen ? wait_us : wait_us / 2);
}

int postbag__ack_timeout_is_over(struct ack_timeout *p, int64_t now_us,
    int64_t wait_us, const uint64_t *taken)
{
    if (now_us >= p->since_us + wait_us) {
        if (!p->is_half_seen || !p->was_moving ||
            (taken != NULL && *taken == p->taken))
            return 1;
        postbag__ack_timeout_restart(p, now_us);
    } else if (!p->is_half_seen) {
        p->is_half_seen = 1;
        p->was_moving = taken != NULL;
        p->taken = taken != NULL ? *taken : 0;
    }
    return 0;
}

void postbag__overtaking_restart(
    struct overtaking *o, int64_t now_us, int64_t wait_us)
{
    o->check_us = now_us + wait_us;
    o->answered = 0;
}

int postbag__overtaking_is_due(const struct overtaking *o, int64_t now_us)
{
    return now_us >= o->check_us;
}

int postbag__overtaking_check(struct overtaking *o, int64_t now_us,
    int64_t wait_us, uint64_t oldest, uint64_t answered)
{
    int is_over = oldest != 0 && oldest < o->answered;

    o->check_us = now_us + wait_us;
    o->answered = answered;
    return is_over;
}
