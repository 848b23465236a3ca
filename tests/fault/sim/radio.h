/* SPDX-License-Identifier: MIT */
/*
 * A mock of a slow radio link and its broker. It runs on the virtual clock of
 * relay.h. The link is one queue with a data rate and a round-trip time, and it has
 * outages. It has no packet loss and no TCP congestion control.
 *
 * Two topics make the broker hang up. For "oversize", it hangs up at the first byte
 * of the packet. For "poison", it hangs up at the last byte.
 */
#ifndef POSTBAG_SIM_RADIO_H
#define POSTBAG_SIM_RADIO_H

#include "relay.h"
#include "rng.h"

/* What an outage does to the connection. */
enum outage {
    OUTAGE_SILENT,
    /* Like OUTAGE_SILENT, but a proxy has acknowledged all bytes sent. */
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
    /* The length of each period with and without coverage. Each varies by a
     * quarter. With down_ms 0 there are no outages. */
    int64_t up_ms, down_ms;
    enum outage outage;
    /* How many bytes of an "oversize" message the broker's kernel acknowledges
     * before the broker hangs up. */
    uint64_t buffer_bytes;
    int has_nagle; /* the broker sends PUBACKs once per round trip */

    int64_t acked_bytes;

    struct postbag_transport_ops ops;
    int is_down, is_cut;
    unsigned connects;
    int64_t change_ms, connack_ms, free_us;
    size_t next; /* index of the oldest packet without a result */
    struct {
        /* When the acknowledgements of the packet's first and last byte
         * arrive. */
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
