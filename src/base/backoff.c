/* SPDX-License-Identifier: MIT */
/* Computes retry delays.  A backoff delay is random, between a tenth of its ceiling
 * and the ceiling.  That spreads the retries evenly when all gateways of a site
 * start at once, as after a power cut. */
#include "base/backoff.h"

#include "base/lesser.h"

static uint32_t ceiling(uint32_t failures, uint32_t base_ms, uint32_t cap_ms)
{
    uint64_t top = base_ms;

    for (uint32_t i = 1; i < failures && top < cap_ms; i++)
        top *= 2;
    return top < cap_ms ? (uint32_t)top : cap_ms;
}

uint32_t postbag__backoff_ms(
    uint32_t failures, uint32_t base_ms, uint32_t cap_ms, uint32_t random)
{
    uint32_t top = ceiling(failures, base_ms, cap_ms);
    uint32_t floor_ms = top / 10;
    uint64_t span = (uint64_t)top - floor_ms + 1;

    return floor_ms + (uint32_t)(((uint64_t)random * span) >> 32);
}

int64_t postbag__lock_pause_us(int64_t quiet_us)
{
    enum { LEAST_US = 2 * 1000, MOST_US = 250 * 1000 };

    return lesser(greater(quiet_us / 8, LEAST_US), MOST_US);
}
