/* SPDX-License-Identifier: MIT */
/*
 * Limits bulk in flight to what the link carries in a few round trips.  More
 * would only wait in the modem, ahead of alarms and handshakes.
 *
 * Each PUBACK measures the rate: the bytes that were in flight at its send,
 * divided by its delay.  The shortest delay stands for the round trip.  Pure.
 */
#ifndef POSTBAG_SRC_SENDER_BULK_LIMIT_H
#define POSTBAG_SRC_SENDER_BULK_LIMIT_H

#include "sender/window.h"

struct bulk_limit {
    uint32_t bytes;       /* the limit; the last packet may exceed it */
    uint32_t in_flight;   /* bulk packets */
    uint32_t trip_ms;     /* the shortest delay since the last drain */
    uint32_t trip_packet; /* size of the first packet since then; 0: none */
    uint32_t path_ms;     /* the transport's shortest round trip; 0: unknown */
    uint32_t large;  /* one packet in flight that exceeds the limit, or 0 */
    int has_queued;  /* a queue was seen; ends the fast growth */
    int is_draining; /* emptying the queue to measure the round trip */
    int is_in_doubt; /* the last drain measured a far longer trip */
    int64_t measured_us;
};

/* Call for each new connection, with the duration of its handshake. */
void postbag__bulk_limit_restart(struct bulk_limit *b, int64_t handshake_us);
/* The broker has answered this bulk packet. */
void postbag__bulk_limit_update(
    struct bulk_limit *b, const struct slot *slot, int64_t now_us);

static inline void bulk_limit_take(
    struct bulk_limit *b, uint32_t packet, uint32_t path_ms)
{
    if (b->path_ms == 0 || path_ms < b->path_ms)
        b->path_ms = path_ms;
    b->in_flight++;
    if (packet > b->bytes)
        b->large = packet;
}

static inline void bulk_limit_release(struct bulk_limit *b, uint32_t packet)
{
    b->in_flight--;
    if (packet == b->large)
        b->large = 0;
}

/* A second packet is always allowed, except in a drain.  Otherwise the link would
 * idle until the first one's PUBACK. */
static inline int bulk_limit_allows(
    const struct bulk_limit *b, const struct window *w)
{
    if (b->is_draining)
        return b->in_flight == 0;
    return b->in_flight < 2 || w->packets - b->large < b->bytes;
}

#endif
