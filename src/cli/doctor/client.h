/* SPDX-License-Identifier: MIT */
/*
 * A blocking MQTT client for testing a broker.  It acknowledges no message, so
 * the broker keeps the session's commands for the relay.
 */
#ifndef POSTBAG_CLI_DOCTOR_CLIENT_H
#define POSTBAG_CLI_DOCTOR_CLIENT_H

#include <stdatomic.h>

#include "postbag/paho.h"

/* The return value of a request that the broker did not answer. */
enum { CLIENT_FAILED = -1 };
/* MQTT 5 reason codes. */
enum { REASON_NO_SUBSCRIBERS = 0x10, REASON_FIRST_ERROR = 0x80 };

/* The caller must zero this struct before client_connect. */
struct client {
    /* client_await waits for a message whose payload contains this text.  Set it
     * before connecting. */
    const char *awaited;
    struct postbag_link link; /* valid once connected */
    char error[280];          /* why the last call failed */
    const char *stall;        /* why an attempt stalled, or NULL */
    /* The start of the awaited message's payload, once client_await has returned 1. */
    char arrival[1024];

    struct postbag_transport *transport;
    struct postbag_transport_events events;
    struct postbag_subscription request;
    struct postbag_wake *wake;
    int is_started;
    /* A bit for each event that has happened.  A transport callback first stores
     * the event's details in the fields below, and then sets the bit. */
    atomic_uint seen;
    int lost_err, puback_reason;
    char lost_text[280];
};

/* Connects to the first broker in mqtt->uri, and tries up to three of that broker's
 * addresses.  The broker disconnects any other client that has the same client id.
 * If options.timeout_ms is 0, the call waits as long as the handshake makes
 * progress.  Returns 0 or CLIENT_FAILED.  Call client_close after either result. */
int client_connect(struct client *c, const struct postbag_paho_config *mqtt,
    struct postbag_connect options);
/* Disconnects cleanly, so the broker publishes no will. */
void client_close(struct client *c);

/* These return the broker's reason code, or CLIENT_FAILED. */
int client_publish(struct client *c, const struct postbag_frame *frame);
int client_subscribe(struct client *c, struct postbag_subscription request);

/* Returns 1 once the awaited message has arrived, 0 after the timeout, or
 * CLIENT_FAILED. */
int client_await(struct client *c, int64_t timeout_ms);

#endif
