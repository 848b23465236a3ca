/* SPDX-License-Identifier: MIT */
/* See window_growth.h. */
#include "sender/window_growth.h"

#include "base/lesser.h"

enum {
    /* In SPAN_US, a link of 10 kB/s with a burst of 32 kB carries less than this. */
    SPAN_BYTES = 192 * 1024,
    SPAN_US = 14 * 1000 * 1000,
    /* The window holds what the link carries in this many half round trips.  A
     * broker that uses Nagle's algorithm can delay its PUBACKs by a second round
     * trip, so four would never let the window grow.  More would delay alarms. */
    HALF_TRIPS = 5,
    /* If the link collapses to 10 kB/s, an alarm waits less than 8 s behind this. */
    MOST_BYTES = 70 * 1024,
    /* Below this round trip, the CPU or the disk may be what limits the rate. */
    LONG_TRIP_MS = 50
};

static int is_stale(const struct window_growth *g, int64_t now_us)
{
    return g->began_us == 0 || now_us - g->began_us > SPAN_US;
}

void postbag__window_growth_note(
    struct window_growth *g, uint32_t packet, uint32_t trip_ms, int64_t now_us)
{
    int64_t trip_us = trip_ms * INT64_C(1000);
    int64_t took_us = now_us - g->began_us;

    if (trip_ms < LONG_TRIP_MS || is_stale(g, now_us)) {
        *g = (struct window_growth){.began_us = now_us};
        return;
    }
    g->bytes += packet;
    g->packets++;
    /* PUBACKs come in bursts, one per round trip, so a span needs several. */
    if (g->bytes >= SPAN_BYTES && took_us >= 4 * trip_us)
        *g = (struct window_growth){.began_us = now_us,
            .carried = (uint32_t)lesser(
                g->packets * trip_us * HALF_TRIPS / 2 / took_us,
                g->packets * MOST_BYTES / g->bytes)};
}

uint32_t postbag__window_growth_size(
    const struct window_growth *g, int64_t now_us)
{
    return is_stale(g, now_us) ? 0 : g->carried;
}
