/* SPDX-License-Identifier: MIT */
/*
 * Measures how many bulk packets a long link needs in flight to stay busy.
 *
 * A traffic shaper lets a burst pass at once, so a few quick PUBACKs prove nothing.
 * The rate is therefore measured over a *span* of bytes that is several times such a
 * burst.  A link that takes too long for a span needs no larger window.  This module
 * does no I/O.
 */
#ifndef POSTBAG_SRC_SENDER_WINDOW_GROWTH_H
#define POSTBAG_SRC_SENDER_WINDOW_GROWTH_H

#include <stdint.h>

/* Set it to zero to forget what the link has carried. */
struct window_growth {
    /* What has been acknowledged since the current span began. */
    int64_t began_us, bytes, packets;
    uint32_t carried; /* the window that the last span has earned */
};

/* Call for each PUBACK of a bulk packet. */
void postbag__window_growth_note(
    struct window_growth *g, uint32_t packet, uint32_t trip_ms, int64_t now_us);
/* Returns how many packets may be in flight, or 0 if the link has proved nothing. */
uint32_t postbag__window_growth_size(
    const struct window_growth *g, int64_t now_us);

#endif
