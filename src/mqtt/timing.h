/* SPDX-License-Identifier: MIT */
/* When to give up an attempt, and when to try after a route has appeared. */
#ifndef POSTBAG_SRC_TIMING_H
#define POSTBAG_SRC_TIMING_H

#include "postbag/transport.h"

/* How long an attempt may go without a packet from the peer.  other_ms: the
 * round trip of another connection over the same link, or 0. */
uint32_t postbag__quiet_limit_ms(
    const struct postbag_path *p, uint32_t other_ms);

/* A new route allows a few attempts ahead of the backoff, since DNS or the
 * modem may need a moment more.  A token bucket bounds them on a flapping
 * link. */
struct early_tries {
    unsigned left;
    int64_t next_us;
    int64_t full_us; /* when the bucket is full again */
};

void postbag__early_tries_grant(struct early_tries *e, int64_t first_us);
/* INT64_MAX: none is left. */
int64_t postbag__early_tries_deadline(const struct early_tries *e);
/* Call for every attempt. */
void postbag__early_tries_take(struct early_tries *e, int64_t now_us);

#endif
