/* SPDX-License-Identifier: MIT */
/* A mock broker with one session, and a transport that connects to it. The broker
 * uses no heap memory. A test can therefore keep it in shared memory, where it
 * survives the death of a process. */
#ifndef POSTBAG_TESTS_FAULT_BRIDGE_MOCK_BROKER_H
#define POSTBAG_TESTS_FAULT_BRIDGE_MOCK_BROKER_H

#include "postbag/transport.h"

enum { TOPICS = 6, QUEUE_MAX = 1024 };
extern const char *const topic_names[TOPICS];

/*
 * How the broker replays, that is, sends retained messages after a SUBSCRIBE. The
 * modes differ mainly in the Subscription Identifier that a replayed message has:
 *
 * - KEEPS_ID: it has an identifier, and can be recognised as a replay.
 * - OMITS_ID: it has no identifier, although other messages have one.
 * - REPLACES_ID: it has an identifier, and looks like a new message.
 * - HAS_NO_IDS: no message has an identifier. Only new subscriptions get replays.
 * - SENDS_NONE: the broker never replays.
 */
enum replay_mode {
    KEEPS_ID,
    OMITS_ID,
    REPLACES_ID,
    HAS_NO_IDS,
    SENDS_NONE,
    REPLAY_MODES
};

/* How the broker refuses a message. */
enum refusal_mode {
    PUBACK,
    PUBACK_AND_DISCONNECT,
    PUBACK_AND_CLOSE,
    DISCONNECT,
    /* The broker closes the connection without an answer, as RabbitMQ and Aedes
     * do. It delivers the earlier messages of the same burst, but sends no
     * PUBACK for them. */
    CLOSE
};

struct message {
    /* The message's number, sent as a user property. 0 means "no message". */
    int serial;
    int topic;
    int value; /* the payload; 0 stands for an empty payload */
    unsigned retain;
    unsigned is_large; /* the payload is padded to just over 8 KiB */
    char sequence[64]; /* the envelope's property "sequence" */
    char mark[32];
    /* The next three fields are set only while the message is queued for the relay.
     * `round` is the broker's count of the bridge's SUBSCRIBEs when it queued the
     * message. If that count has risen since, the message has an outdated
     * Subscription Identifier. */
    unsigned round, is_replay, dup;
    /* If the relay sent this message: the token with which the transport reports
     * the result of the send. */
    uint32_t token;
};

struct mock_broker {
    struct postbag_transport transport;
    enum replay_mode replay_mode;
    enum refusal_mode refusal_mode;
    int ignores_no_local, is_unreachable;
    /* Called for each message from the relay. Returns the PUBACK's reason code. */
    int (*puback_reason)(struct mock_broker *b, const struct message *m);
    void (*before_puback)(void); /* runs before the relay sends a PUBACK */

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

/* Resets the transport to the closed state and returns it. Call this for each new
 * process or engine. */
struct postbag_transport *mock_transport(struct mock_broker *b);
/* Publishes m as if it came from another client of the broker. If is_kept is 0, the
 * broker does not queue m for the relay. Use that to simulate a QoS 0 message that
 * the relay misses while it is offline. */
void mock_publish(struct mock_broker *b, struct message m, int is_kept);
/* Handles up to `budget` packets each way.  Returns 1 if there were any. */
int mock_step(struct mock_broker *b, unsigned budget);
void mock_cut(struct mock_broker *b);
void mock_lose_session(struct mock_broker *b);

#endif
