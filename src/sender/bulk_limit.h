/* SPDX-License-Identifier: MIT */
/*
 * Limits the bulk bytes in flight to what the link carries in a few round trips.
 * More bytes would only wait in the modem's queue, ahead of alarms and
 * handshakes.
 *
 * Each PUBACK gives a measurement of the link's rate: the bytes that were in
 * flight when its message was sent, divided by the PUBACK's delay.  The shortest
 * delay is taken as the round trip.  This module does no I/O.
 */
#ifndef POSTBAG_SRC_SENDER_BULK_LIMIT_H
#define POSTBAG_SRC_SENDER_BULK_LIMIT_H

#include "sender/window.h"

struct bulk_limit {
    /* Limit on the bytes in flight; the last packet may exceed it. */
    uint32_t bytes;
    uint32_t in_flight; /* number of bulk packets in flight */
    /* The estimated round trip.  Now and then, bulk pauses until the link's queue
     * is empty, so that PUBACKs arrive without queueing delay.  The estimate is the
     * shortest PUBACK delay since the last such pause. */
    uint32_t trip_ms;
    /* The size of the first packet that was answered after the last pause, or 0
     * until that answer arrives.  If later packets are much smaller than
     * trip_packet, they take less time to transmit, so trip_ms is measured again. */
    uint32_t trip_packet;
    /* The shortest round trip that the transport reported; 0 if unknown. */
    uint32_t path_ms;
    /* The size of a packet in flight that by itself exceeds the limit `bytes`, or 0
     * if there is none.  This packet is not counted against the limit. */
    uint32_t large;
    /* Set once packets have queued up on the link.  From then on, the limit grows
     * only slowly. */
    int has_queued;
    /* Set while bulk sending pauses until the link's queue is empty.  The round
     * trip can then be measured without queueing delay. */
    int is_draining;
    /* Set if the last measurement gave a far longer round trip than the one before.
     * The measurement is then repeated. */
    int is_in_doubt;
    int64_t measured_us;
    int64_t next_us; /* no bulk follows a bundle in flight before this time */
};

/* Call for each new connection, with the duration of its handshake. */
void postbag__bulk_limit_restart(struct bulk_limit *b, int64_t handshake_us);
/* Call for each packet that is sent.  After a bundle, the next bulk must wait a while. */
void postbag__bulk_limit_space(
    struct bulk_limit *b, const struct slot *slot, int64_t now_us);
/* Call for each PUBACK of a bulk packet.  Raises or lowers the limit, depending on
 * how long the PUBACK took. */
void postbag__bulk_limit_update(
    struct bulk_limit *b, const struct slot *slot, int64_t now_us);

/* Returns the size of packet that a bundle aims at, so that two or three are in flight. */
static inline uint32_t bulk_limit_bundle(const struct bulk_limit *b)
{
    return b->bytes / 5 * 2;
}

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

/* Returns the earliest time for the next bulk packet. */
static inline int64_t bulk_limit_ready_us(const struct bulk_limit *b)
{
    return b->in_flight > 0 ? b->next_us : 0;
}

/* Returns 1 if another bulk packet may be sent.
 *
 * While the round trip is being measured (is_draining), only one packet may be in
 * flight.  At other times, at least two packets of any size are allowed.  With only
 * one, the link would be idle until the PUBACK arrives. */
static inline int bulk_limit_allows(
    const struct bulk_limit *b, const struct window *w)
{
    if (b->is_draining)
        return b->in_flight == 0;
    return b->in_flight < 2 || w->packets - b->large < b->bytes;
}

#endif
