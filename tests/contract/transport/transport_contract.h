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
    /* `start` starts the test's broker, without any sessions.  `stop` stops it. */
    void (*start)(void *ctx);
    void (*stop)(void *ctx);
    /* Creates a transport for this broker, not yet connected.  Each call uses
       the same client id. */
    struct postbag_transport *(*make)(void *ctx);
    /* Creates a transport for an address where nobody listens. */
    struct postbag_transport *(*make_unreachable)(void *ctx);
    /* While `on` is set, the broker accepts messages but withholds their
       PUBACKs. */
    void (*hold_acks)(void *ctx, int on);
    /* Makes the broker accept connections, but never send a CONNACK. */
    void (*stay_silent)(void *ctx);
    /* Makes the broker close all connections without a DISCONNECT. */
    void (*cut)(void *ctx);
    /* Makes the broker send a message with QoS 1 to every session. */
    void (*publish)(void *ctx, const char *topic, const char *payload);
    /* These wait until the broker has received `count` PUBLISH, CONNECT or
       PUBACK packets since it started.  They return 1 on success. */
    int (*wait_publishes)(void *ctx, size_t count);
    int (*wait_connects)(void *ctx, size_t count);
    int (*wait_acks)(void *ctx, size_t count);
    /* Waits until `count` connections to the broker have ended, in any way. */
    int (*wait_closed)(void *ctx, size_t count);
    size_t (*count_acks)(void *ctx);
    /* Returns the number of DISCONNECT packets that the broker has received. */
    size_t (*count_goodbyes)(void *ctx);
};

/* Runs the tests as a cmocka group, and returns the number of failures. */
int contract_run(const struct contract_peer *peer);

#endif
