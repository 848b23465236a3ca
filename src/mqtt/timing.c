/* SPDX-License-Identifier: MIT */
/* See timing.h. */
#include "mqtt/timing.h"

enum {
    /* How long a connection attempt waits for a packet before it gives up.  That is
     * long enough for a link with a round trip of 10 s. */
    QUIET_MS = 13000,
    /* Connection attempts are made in rounds, and one round tries each of the
     * server's addresses.  The rounds alternate between QUIET_MS and this longer
     * wait, in case the modem's radio is slow to wake up. */
    QUIET_AGAIN_MS = 30000,
    QUIET_MAX_MS = 120000,
    /* On a slow network, a connection attempt waits up to this many round-trip
     * times for a packet.  The number is high because the round-trip time is
     * measured with a 60-byte packet.  A whole certificate chain takes far longer
     * to arrive. */
    QUIET_TRIPS = 60,
    QUIET_OTHER_TRIPS = 4,
    EARLY_TRIES = 3,
    EARLY_GAP_US = 3000000,
    EARLY_BURST = 6,
    EARLY_REFILL_US = 20000000
};

uint32_t postbag__quiet_limit_ms(
    const struct postbag_path *p, uint32_t other_ms)
{
    uint32_t least_ms = p->round % 2 == 0 ? QUIET_MS : QUIET_AGAIN_MS;
    uint64_t ms = (uint64_t)p->round_trip_ms * QUIET_TRIPS +
                  (uint64_t)other_ms * QUIET_OTHER_TRIPS;

    if (ms < least_ms)
        return least_ms;
    return ms < QUIET_MAX_MS ? (uint32_t)ms : QUIET_MAX_MS;
}

void postbag__early_tries_grant(struct early_tries *e, int64_t first_us)
{
    if (e->left == 0 || first_us < e->next_us)
        e->next_us = first_us;
    e->left = EARLY_TRIES;
}

int64_t postbag__early_tries_deadline(const struct early_tries *e)
{
    int64_t token_us =
        e->full_us - (int64_t)(EARLY_BURST - 1) * EARLY_REFILL_US;

    if (e->left == 0)
        return INT64_MAX;
    return token_us > e->next_us ? token_us : e->next_us;
}

void postbag__early_tries_take(struct early_tries *e, int64_t now_us)
{
    if (now_us < postbag__early_tries_deadline(e))
        return;
    e->left--;
    e->next_us = now_us + EARLY_GAP_US;
    e->full_us = (e->full_us > now_us ? e->full_us : now_us) + EARLY_REFILL_US;
}
