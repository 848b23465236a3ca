/* SPDX-License-Identifier: MIT */
/*
 * Tests the promises of transport.h, which every transport must keep.
 *
 * To test a transport, fill in struct contract_peer and call contract_run.  The
 * peer is the broker at the other end.  It must produce on demand the faults
 * that real brokers produce by chance.
 */
#ifndef POSTBAG_TEST_TRANSPORT_CONTRACT_H
#define POSTBAG_TEST_TRANSPORT_CONTRACT_H

#include <stddef.h>

#include "postbag/transport.h"

struct contract_peer {
    const char *name;
    void *ctx;
    /* start a peer without any sessions, and stop it */
    void (*start)(void *ctx);
    void (*stop)(void *ctx);
    /* a transport for this peer, not connected; the same client each time */
    struct postbag_transport *(*make)(void *ctx);
    /* a transport for an address where nobody listens */
    struct postbag_transport *(*make_unreachable)(void *ctx);
    /* on: accept messages, but keep the PUBACKs back */
    void (*hold_acks)(void *ctx, int on);
    /* accept connections, but never send a CONNACK */
    void (*stay_silent)(void *ctx);
    /* close all connections without a DISCONNECT */
    void (*cut)(void *ctx);
    /* send a message with QoS 1 to every session */
    void (*publish)(void *ctx, const char *topic, const char *payload);
    /* wait for `count` such packets since start; return 1 on success */
    int (*wait_publishes)(void *ctx, size_t count);
    int (*wait_connects)(void *ctx, size_t count);
    int (*wait_acks)(void *ctx, size_t count);
    /* wait until `count` connections have ended, in any way */
    int (*wait_closed)(void *ctx, size_t count);
    size_t (*count_acks)(void *ctx);
    /* the number of DISCONNECT packets received */
    size_t (*count_goodbyes)(void *ctx);
};

/* Runs the tests as a cmocka group, and returns the number of failures. */
int contract_run(const struct contract_peer *peer);

#endif
