/* SPDX-License-Identifier: MIT */
/* When to give up a connection attempt, and when to retry early because a new
 * network route has appeared. */
#ifndef POSTBAG_SRC_TIMING_H
#define POSTBAG_SRC_TIMING_H

#include "postbag/transport.h"

/* Returns how many ms a connection attempt may wait for a packet from the peer.
 * The limit grows with the round-trip time.  `other_ms` is the round-trip time of
 * another connection over the same network, or 0 if none is known. */
uint32_t postbag__quiet_limit_ms(
    const struct postbag_path *p, uint32_t other_ms);

/* When a new network route appears, a few early connection attempts are made
 * without waiting for the backoff.  One attempt is not enough, since DNS or the
 * modem may not be ready yet.  A token bucket limits these attempts if the route
 * keeps coming and going. */
struct early_tries {
    unsigned left;
    int64_t next_us;
    /* When the token bucket that limits the early attempts will be full again. */
    int64_t full_us;
};

void postbag__early_tries_grant(struct early_tries *e, int64_t first_us);
/* Returns when the next early attempt may be made, or INT64_MAX if none is left. */
int64_t postbag__early_tries_deadline(const struct early_tries *e);
/* Call for every connection attempt.  Uses up an early attempt if one was due. */
void postbag__early_tries_take(struct early_tries *e, int64_t now_us);

#endif
