/* SPDX-License-Identifier: MIT */
/*
 * A mock transport without a network. It records each sent message, and reports
 * the message's result either at once or when the test asks. It follows the
 * contract of transport.h. It aborts if the engine breaks that contract, for
 * example by sending without a connection or by connecting twice. Use it from
 * one thread only.
 */
#ifndef POSTBAG_TEST_FAKE_TRANSPORT_H
#define POSTBAG_TEST_FAKE_TRANSPORT_H

#include <stddef.h>

#include "postbag/transport.h"

enum { FAKE_SENDS = 4096 };

/* The operations that a test can make fail. */
enum fake_call { FAKE_CONNECT, FAKE_SEND, FAKE_SUBSCRIBE, FAKE_CHECK };

/* What the mock transport records about each message that it accepts for
 * sending. */
struct fake_sent {
    uint32_t token, generation;
    int is_settled;
    size_t payload_len;
    unsigned retain;
    char topic[64];
    char payload[64]; /* the first 63 bytes */
    char id[40];      /* the user property "id", or "" */
    char key[40];     /* the user property "partitionkey", or "" */
    long long seq;    /* from the user property "sequence", or 0 */
    uint32_t expiry_s;
    uint64_t print; /* a hash of the whole message, except expiry_s */
    const struct postbag_frame *frame; /* valid only during on_send */
};

struct fake_transport {
    struct postbag_transport base;
    const struct postbag_transport_events *up;
    struct postbag_connect connect; /* the argument of the last connect */
    int is_connecting, is_up;

    /* The test sets the following fields to script the transport. The operation
     * `connect` returns connect_err. If auto_up is set, the CONNACK arrives at
     * once, with the values in `link`. */
    int connect_err;
    int auto_up;
    struct postbag_link link;
    uint32_t servers; /* the number of servers; 0 means one */
    /* The operation `send` accepts send_accepts more messages, and then returns
     * send_err. */
    int send_err;
    unsigned send_accepts;
    int subscribe_err;
    int is_suback_kept_back; /* if set, `subscribe` gets no SUBACK */
    int check_err;           /* what the operation `check` returns */
    /* An optional callback for each operation in enum fake_call. It returns the
     * error with which the operation fails, or 0. */
    int (*decide)(void *ctx, enum fake_call call);
    void *decide_ctx;
    /* Stands for the client id. The operation `is_rival` reports a conflict
     * between two transports that have the same non-NULL pointer here. */
    const char *client;
    /* These fields let a test simulate a slow link. The operation `transfers` uses
     * them as follows:
     * - It returns is_transferring: 1 means that bytes still wait to be sent.
     * - It reports `taken` as the number of bytes that the broker has accepted.
     * - Before that, it adds `takes` to `taken`, to simulate progress. */
    int is_transferring;
    uint64_t taken, takes;
    /* If auto_settle is set, each sent message gets its PUBACK at once, with the
     * reason code `reason` (0 is success). A message to refuse_topic gets
     * refuse_reason instead. */
    int auto_settle;
    int reason;
    const char *refuse_topic;
    int refuse_reason;
    const char *refuse_text; /* the Reason String of refusals, or NULL */
    /* An optional callback that runs for each sent message, before the message
     * is recorded in `sent`. */
    void (*on_send)(void *ctx, const struct fake_sent *s);
    void *on_send_ctx;
    /* The error of the operation `send_qos0`, and an optional callback for each
     * live value that it accepts. */
    int qos0_err;
    void (*on_value)(void *ctx, const struct postbag_frame *f);
    void *on_value_ctx;

    /* The following fields record what the engine did. */
    unsigned is_corked;
    unsigned connects, disconnects, aborts, subscribes;
    /* The operation `destroy` increments this counter, unless the pointer is
     * NULL. */
    unsigned *destroyed;
    const struct postbag_profile
        *checked; /* the last profile given to `check` */
    struct fake_sent sent[FAKE_SENDS];
    size_t count;
    size_t values,
        value_bytes; /* sent with QoS 0; bytes of topic and payload */
    size_t in_flight, most_in_flight;
    size_t bytes, most_bytes; /* bytes of topic and payload in flight */
};

/*
 * Creates a mock MQTT 5 transport. It connects at once, but delivers a PUBACK
 * only when the test asks. Its `destroy` operation frees it.
 */
struct fake_transport *fake_transport_new(void);

/* Delivers the CONNACK for the current connection attempt. */
void fake_come_up(struct fake_transport *t);
void fake_lose(struct fake_transport *t, int err, int reason);

/* Delivers the PUBACK for t->sent[i], with this reason code. Codes from 0x80 up
 * are refusals. */
void fake_settle(struct fake_transport *t, size_t i, int reason);
/* Delivers a PUBACK with this reason code for each message in flight, oldest
 * first. Returns the number of those messages. */
size_t fake_settle_all(struct fake_transport *t, int reason);

/* Returns the number of recorded sends to a topic. */
size_t fake_count(const struct fake_transport *t, const char *topic);
/*
 * Returns the topics of the sent messages from t->sent[i] on, separated by
 * spaces. The result is valid until the next call.
 */
const char *fake_topics(const struct fake_transport *t, size_t i);

#endif
