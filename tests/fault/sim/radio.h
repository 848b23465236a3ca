/* SPDX-License-Identifier: MIT */
/*
 * A mock of a slow radio link and its broker, on the virtual clock of relay.h.
 *
 * The link is one queue with a data rate and a round-trip time. It has outages, but
 * no packet loss and no TCP congestion control.
 *
 * The broker hangs up on a message with one of these topics:
 * - "oversize": as soon as the packet begins to arrive;
 * - "poison": after the whole packet has arrived.
 */
#ifndef POSTBAG_SIM_RADIO_H
#define POSTBAG_SIM_RADIO_H

#include "relay.h"
#include "rng.h"

/* What an outage does to the connection. */
enum outage {
    OUTAGE_SILENT,
    /* Packets vanish without a reset, as in OUTAGE_SILENT. But a proxy acknowledges
     * the bytes, so the device sees no stalled transfer. */
    OUTAGE_BEHIND_PROXY,
    OUTAGE_RESET_AT_START,
    OUTAGE_RESET_AT_END, /* a NAT has forgotten the connection */
    OUTAGES
};

struct radio {
    struct bench bench;
    struct rng rng;

    /* Set these before radio_start. */
    int64_t rate; /* bytes per second */
    int64_t rtt_ms;
    /* How long each period with coverage (up_ms) and each outage (down_ms) lasts.
     * The lengths vary randomly by up to 25 %. If down_ms is 0, there are no
     * outages. */
    int64_t up_ms, down_ms;
    enum outage outage;
    /* How many bytes of an "oversize" message the broker's kernel acknowledges
     * before the broker hangs up. */
    uint64_t buffer_bytes;
    /* If set, Nagle's algorithm makes the broker collect its PUBACKs, and send them
     * only once per round trip. */
    int has_nagle;

    int64_t acked_bytes;

    struct postbag_transport_ops ops;
    int is_down, is_cut;
    unsigned connects;
    int64_t change_ms, connack_ms, free_us;
    size_t next; /* index of the oldest packet without a result */
    struct {
        /* The times at which the device gets the TCP acknowledgements for the
         * packet's first byte and for its last byte. */
        int64_t first_ms, last_ms;
        int64_t bytes;
    } packets[FAKE_SENDS];
};

struct radio *radio_new(uint64_t seed);
/* Opens the relay, and runs it until it is connected. */
void radio_start(struct radio *r);
void radio_run(struct radio *r, int64_t ms);
int64_t radio_now_ms(const struct radio *r);
void radio_free(struct radio *r);

#endif
