/* SPDX-License-Identifier: MIT */
/* A mock broker with one session, and a transport that connects to it. It uses no
 * heap memory, so in a shared mapping it can outlive a process. */
#ifndef POSTBAG_TESTS_FAULT_BRIDGE_MOCK_BROKER_H
#define POSTBAG_TESTS_FAULT_BRIDGE_MOCK_BROKER_H

#include "postbag/transport.h"

enum { TOPICS = 6, QUEUE_MAX = 1024 };
extern const char *const topic_names[TOPICS];

/* How the broker treats the Subscription Identifier when it replays a retained
 * message. */
enum habit { KEEPS_ID, OMITS_ID, REPLACES_ID, HAS_NO_IDS, SENDS_NONE, HABITS };

/* How the broker refuses a message. */
enum manner { PUBACK, PUBACK_AND_DISCONNECT, PUBACK_AND_CLOSE, DISCONNECT };

struct message {
    int serial; /* a user property; 0: no message */
    int topic;
    int value; /* the payload; 0: empty */
    unsigned retain;
    char sequence[64]; /* of the envelope */
    char mark[32];
    unsigned round, is_replay, dup; /* in the session */
    uint32_t token;                 /* from the relay */
};

struct mock_broker {
    struct postbag_transport transport;
    enum habit habit;
    enum manner manner;
    int ignores_no_local, is_unreachable;
    /* Called for each message from the relay. Returns the PUBACK's reason code. */
    int (*judge)(struct mock_broker *b, const struct message *m);
    void (*before_puback)(void); /* called before the relay acknowledges */

    struct message retained[TOPICS];
    unsigned has_session, round, is_subscribed[TOPICS];
    struct message queue[QUEUE_MAX];
    size_t queued;

    struct mock_connection {
        enum { CLOSED, CONNECTING, OPEN, BROKEN } state;
        const struct postbag_transport_events *events;
        uint32_t generation;
        struct postbag_subscription *requests;
        size_t request_count, handed, send_count;
        unsigned is_answered;
        struct message current, sends[256];
    } link;
};

/* Returns the transport, reset to closed, for a new process or engine. */
struct postbag_transport *mock_transport(struct mock_broker *b);
/* If is_kept is 0, the message is not queued for the relay, as happens with QoS 0
 * while the relay is offline. */
void mock_publish(struct mock_broker *b, struct message m, int is_kept);
/* Handles up to `budget` packets each way.  Returns 1 if there were any. */
int mock_step(struct mock_broker *b, unsigned budget);
void mock_cut(struct mock_broker *b);
void mock_lose_session(struct mock_broker *b);

#endif
