/* SPDX-License-Identifier: MIT */
/* See burst.h. */
#include "base/burst.h"

enum { COUNT_US = 4 * BURST_NAP_US };

int postbag__burst_is_on(struct burst *b, int64_t now_us, int64_t newest)
{
    int64_t span_us = now_us - b->since_us;

    if (span_us >= COUNT_US) {
        b->is_on = newest > 0 && newest - span_us / 1000 > b->newest;
        b->since_us = now_us;
        b->newest = newest;
    }
    return b->is_on;
}
