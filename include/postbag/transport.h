/* SPDX-License-Identifier: MIT */
/**
 * @file
 * The interface between the engine and an MQTT client, and the broker profiles.
 * port/paho implements it with Eclipse Paho.  The life of one connection:
 *
 *     connect ----> up ----> send ... settled ----> lost ---> disconnect
 *        |                                           ^
 *        +-------------------------------------------+
 *
 * - The engine handles reconnecting, backoff, timeouts and the send window.  A
 *   transport makes one attempt on request and reports the result.
 * - After a successful connect, the engine calls disconnect exactly once,
 *   whether up, lost or nothing was reported.
 * - Every successful send settles exactly once, before disconnect returns.  A
 *   failed send never settles.
 * - lost is reported at most once per connection, possibly before some settled.
 * - No event of a connection is reported after its disconnect has returned.
 */
#ifndef POSTBAG_TRANSPORT_H
#define POSTBAG_TRANSPORT_H

#include "postbag/postbag.h"

#ifdef __cplusplus
extern "C" {
#endif

/** An MQTT 5 user property: UTF-8 without NUL. */
struct postbag_property {
    const char *name;
    const char *value;
};

/** Stands for a NUL in a text of an inbound frame, which MQTT forbids.  Such a
    command is stored as dead. */
#define POSTBAG_ENCODED_NUL "\xC0\x80"

/** An inbound or outbound MQTT message.  Pointers are borrowed for the call. */
struct postbag_frame {
    const char *topic;
    const void *payload;
    size_t payload_len;
    const char *content_type;   /**< NULL: none; properties need MQTT 5 */
    const char *response_topic; /**< NULL: none */
    const void *correlation;    /**< Correlation Data */
    size_t correlation_len;     /**< 0: none */
    const struct postbag_property *properties;
    size_t property_count;
    /** Message Expiry Interval; 0: none.  Report a received 0 as 1. */
    uint32_t expiry_s;
    unsigned retain;  /**< 0 or 1, like the other flags */
    unsigned is_text; /**< Payload Format Indicator */
    unsigned dup;     /**< inbound only */
};

/** Facts about a new connection, mostly from CONNACK.  0: not given. */
struct postbag_link {
    uint32_t receive_max;
    uint32_t max_packet;  /**< bytes of a whole packet */
    uint32_t keepalive_s; /**< Server Keep Alive */
    unsigned session_present;
    unsigned mqtt_version; /**< 4: MQTT 3.1.1; 5: MQTT 5 */
    uint32_t server;       /**< index among the transport's servers, from 0 */
    /** When the client certificate expires (notAfter), in seconds since 1970. */
    int64_t own_certificate_end_s;
    /** The same for the server's certificate. */
    int64_t server_certificate_end_s;
};

/**
 * Callbacks into the engine.  Call them on any thread, also from within an
 * operation.  Texts are borrowed for the call.
 */
struct postbag_transport_events {
    void *ctx;
    /** A successful CONNACK arrived. */
    void (*up)(void *ctx, uint32_t generation, const struct postbag_link *l);
    /** The attempt or connection failed.  err is ELINK, EPROTO, EREFUSED (with
        the CONNACK or DISCONNECT code as reason), or before up EAGAIN (the
        transport has adapted, so retry at once).  text is short and has no
        credentials. */
    void (*lost)(
        void *ctx, uint32_t generation, int err, int reason, const char *text);
    /** The send with this token ended.  err is POSTBAG_OK (PUBACK below 0x80),
        EREFUSED (with the PUBACK code as reason) or ELINK (delivery unknown).
        text is the PUBACK's unmodified Reason String, or NULL. */
    void (*settled)(
        void *ctx, uint32_t token, int err, int reason, const char *text);
    /** A message arrived.  On POSTBAG_OK it is stored: send the PUBACK.  On an
        error, drop the connection without a PUBACK so that the broker
        redelivers, and report no further message from this connection. */
    int (*arrived)(
        void *ctx, uint32_t generation, const struct postbag_frame *f);
    /** The broker granted every filter of subscribe at QoS 1 or higher, or has
        answered every request of update_subscriptions. */
    void (*subscribed)(void *ctx, uint32_t generation);
};

/** Parameters of a connection attempt. */
struct postbag_connect {
    uint32_t generation; /**< pass it back in events */
    /** 0: clean session; UINT32_MAX: it never expires */
    uint32_t session_expiry_s;
    uint32_t receive_max; /**< unacknowledged inbound messages; 0: any */
    uint32_t max_packet;  /**< largest inbound packet; 0: any */
    uint32_t timeout_ms;  /**< a hint; the engine has its own timeout */
    uint32_t server;      /**< server index, modulo the number of servers */
    /** A retained last will that replaces the transport's own; NULL: none.
        Borrowed until disconnect. */
    const char *will_topic, *will_payload;
};

#define POSTBAG_UNANSWERED (-1)
/** A value of postbag_subscription.is_bridge. */
#define POSTBAG_TWO_WAY 2

/** One request of update_subscriptions. */
struct postbag_subscription {
    const char *filter;
    unsigned unsubscribe; /**< 0: SUBSCRIBE with QoS 1; 1: UNSUBSCRIBE */
    /** POSTBAG_UNANSWERED until the transport stores the broker's code: the
        granted QoS, 0x80 or more for a refusal, 0 for an UNSUBACK of 3.1.1. */
    int reason;
    void *transport_data; /**< for the transport's own use */
    unsigned qos0;        /**< 1: SUBSCRIBE with QoS 0 instead */
    /** 1: on MQTT 5, ask for RETAIN as published, and for the retained messages
        only if the subscription is new.  POSTBAG_TWO_WAY: also for No Local,
        and for the retained messages each time if arrived_filter can tell them
        from new ones. */
    unsigned is_bridge;
};

/** Bits that help to tell a replayed retained message from a new one. */
enum postbag_hint {
    POSTBAG_HINT_REPLAY = 1, /**< it is marked as a replay */
    POSTBAG_HINT_HAS_ID = 2, /**< it has a Subscription Identifier */
    /** That identifier is from before the last subscription request. */
    POSTBAG_HINT_OLD_ID = 4,
    /** The last subscription request has received its first SUBACK. */
    POSTBAG_HINT_ANSWERED = 8,
    POSTBAG_HINT_NEW_ONLY = 16 /**< only a new subscription gets replays */
};

/** What a transport knows of the network path to its server.  0: unknown. */
struct postbag_path {
    /** Totals over all connections, including TCP/IP headers and
        retransmissions. */
    uint64_t bytes_sent, bytes_received;
    /* The rest describes the current attempt or connection. */
    /** Time since the peer's last packet, or since the start if there was none. */
    uint32_t quiet_ms;
    uint32_t round_trip_ms; /**< 0 until the peer has answered */
    uint32_t round;         /**< how often in a row all addresses have failed */
    /** 1: the network, not the peer, has stalled or ended the connection. */
    unsigned is_outage;
    char peer[128]; /**< name and address, for the log */
};

struct postbag_profile;

/**
 * The operations of a transport.  The table grows at its end, so a wrapper that
 * copies another transport's table must set struct_size to the size of its
 * copy.  All operations after destroy are optional and may be NULL.
 */
struct postbag_transport_ops {
    size_t struct_size;
    /** Start one attempt.  After POSTBAG_OK, report up or lost.  After EINVAL,
        ENOMEM, ESTATE or ELINK, nothing was started and no event follows.  `up`
        is borrowed until disconnect. */
    int (*connect)(struct postbag_transport *t, const struct postbag_connect *c,
        const struct postbag_transport_events *up);
    /** Copy a frame and publish it with QoS 1.  Errors: EAGAIN (no buffer space
        now), EINVAL (it can never be sent), ELINK, ENOMEM. */
    int (*send)(struct postbag_transport *t, const struct postbag_frame *f,
        uint32_t token);
    /** Subscribe with QoS 1, once per connection.  Report subscribed, or lost
        with EREFUSED.  The engine detects a missing answer. */
    int (*subscribe)(
        struct postbag_transport *t, const char *const *filters, size_t count);
    /** Close the connection: with DISCONNECT if abort is 0, else without, which
        triggers the last will.  Blocks until it is fully released, perhaps for
        a few hundred ms.  Never called from an event. */
    void (*disconnect)(struct postbag_transport *t, unsigned abort);
    /** Free a disconnected transport. */
    void (*destroy)(struct postbag_transport *t);
    /** Check the transport's options against a profile, for postbag_open().
        On a violation return EINVAL, with the option and rule in why. */
    int (*check)(struct postbag_transport *t, const struct postbag_profile *p,
        struct postbag_fault *why);
    /** Return 1 while bytes wait to be sent, and set taken to the bytes that
        the peer has accepted on this connection; 0 if none wait or unknown.
        This tells a slow link from a silent broker.  A download that delays
        the PUBACKs may count likewise.  Must not block. */
    int (*transfers)(struct postbag_transport *t, uint64_t *taken);
    /** Return 1 if the broker sees t and other, which has the same ops, as one
        client, so that each would disconnect the other (MQTT 5, 3.1.4-3).
        postbag_open() refuses such a pair. */
    int (*is_rival)(const struct postbag_transport *t,
        const struct postbag_transport *other);
    /** 1: PUBACKs are frequent, so send may buffer frames in order until the
        next one arrives.  0 (initial): flush and stop buffering; the engine
        sets it in its first step after 1 ms without a PUBACK.  Also called
        while disconnected.  Blocks like send. */
    void (*cork)(struct postbag_transport *t, unsigned is_on);
    /** Return a known risk of sending with this transport, as static text, or
        NULL.  postbag_open() logs it as a warning. */
    const char *(*warning)(struct postbag_transport *t);
    /** Replaces subscribe.  Send the requests in order, store each answer in
        the list, then report subscribed.  A refusal does not end the
        connection.  list is borrowed until subscribed or disconnect.  May be
        called again after subscribed.  Without this operation, filters of
        earlier runs are not unsubscribed. */
    int (*update_subscriptions)(struct postbag_transport *t,
        struct postbag_subscription *list, size_t count);
    /** Return the current message's QoS; only called in arrived.  NULL: 1. */
    unsigned (*arrived_qos)(struct postbag_transport *t);
    /** Return the Session Expiry Interval in seconds: from CONNACK, else as
        requested.  Called after up, for MQTT 5. */
    uint32_t (*session_expiry)(struct postbag_transport *t);
    /** Only called in arrived, for QoS 1.  Return 1 if the connection will stay
        open without a PUBACK for this message, although arrived returns
        POSTBAG_OK.  After 0, arrived returns an error. */
    int (*withhold_puback)(struct postbag_transport *t);
    /** Return 1 if t and other, which has the same ops, connect to different
        brokers or log in as different devices. */
    int (*is_other_device)(const struct postbag_transport *t,
        const struct postbag_transport *other);
    /* The engine does not use the next three; forwarding does. */
    /** Only called in arrived.  Return a number that tells the POSTBAG_TWO_WAY
        filters apart, or 0 if unknown.  *is_replay is 1 for a retained message
        that the broker sends because of a SUBSCRIBE. */
    unsigned (*arrived_filter)(
        struct postbag_transport *t, unsigned *is_replay);
    /** Called while disconnected.  Return 1 if, from now on, the PUBACK of each
        QoS 1 message waits for acknowledge; 0 if is_on is 0 or it cannot. */
    int (*defer_pubacks)(struct postbag_transport *t, unsigned is_on);
    /** Send the PUBACKs of the next `count` such messages of this connection.
        After EAGAIN some are not written yet: call again later, with 0.  Any
        thread; does not block. */
    int (*acknowledge)(struct postbag_transport *t, size_t count);
    /** Return EINVAL, with the cause and the remedy in why, if the transport
        could lose a message that it receives.  postbag_on() then fails. */
    int (*check_receiving)(
        struct postbag_transport *t, struct postbag_fault *why);
    /** Called on the application's thread: with 1 before the engine's thread
        starts, and with 0 after it has ended.  A thread that is created here
        does not inherit the engine's low priority. */
    void (*engine_runs)(struct postbag_transport *t, unsigned is_on);
    /** For forwarding.  Return the #postbag_hint bits for the POSTBAG_TWO_WAY
        filters.  Called in arrived with is_message 1, and after up with 0 for
        POSTBAG_HINT_NEW_ONLY alone. */
    unsigned (*replay_hints)(struct postbag_transport *t, unsigned is_message);
    /** Fill out, which is zeroed.  Called in any state, and every few seconds
        while connected.  Without it, timeouts do not follow the link. */
    void (*inspect)(struct postbag_transport *t, struct postbag_path *out);
    /** Called after the network has changed.  Return 1 if a new connection is
        better than this one, as when its local address is gone. */
    int (*is_stranded)(struct postbag_transport *t);
    /** Return the device's name, which is the configured client ID, or NULL.
        Set *certified to the name in the last attempt's client certificate, or
        to "".  Both are borrowed until the next call of any operation.  The
        engine uses them to explain refusals. */
    const char *(*names)(struct postbag_transport *t, const char **certified);
};

/** The first member of every implementation's own struct. */
struct postbag_transport {
    const struct postbag_transport_ops *ops;
};

/* ---- Broker profiles --------------------------------------------------- */

/** The profile names.  "any" has only MQTT's own rules. */
#define POSTBAG_PROFILES "any, aws, iothub, eventgrid, thingsboard"

/**
 * The published limits of a broker or cloud service; 0 or NULL: no limit.  All
 * accept QoS 1, the only level that Postbag sends.  A broker may disconnect or
 * drop a message without saying which one broke a rule, so Postbag checks them
 * in advance (docs/brokers.md):
 * - Every writer checks topic, size and RETAIN at the put.
 * - postbag_open() checks the window, and has the transport check keep alive,
 *   MQTT version and client ID.
 * - Before a send, the engine checks the bytes in flight, and the topic, size
 *   and RETAIN of messages that were queued before the profile was set.
 */
struct postbag_profile {
    const char *name;
    uint32_t max_topic;   /**< bytes */
    uint32_t max_slashes; /**< in a topic */
    /** A topic prefix that, with the level after it, does not count towards
        max_topic and max_slashes. */
    const char *uncounted;
    const char *topic_prefixes; /**< allowed prefixes, comma-separated */
    uint32_t max_packet;        /**< bytes of a whole PUBLISH */
    uint32_t max_retained;      /**< bytes of a whole PUBLISH with RETAIN */
    uint32_t max_inflight;      /**< unacknowledged messages */
    /** Bytes of unacknowledged packets; a larger packet is sent alone. */
    uint32_t max_inflight_bytes;
    uint32_t min_keepalive_s;
    uint32_t max_keepalive_s;
    uint32_t max_client_id;  /**< bytes */
    unsigned no_mqtt5;       /**< 1: MQTT 3.1.1 only */
    unsigned one_connection; /**< 1: implies option single_connection */
};

/* ---- Helpers: any thread, never blocking ------------------------------- */

/** Return the profile of this name, or NULL. */
POSTBAG_API const struct postbag_profile *postbag_profile_find(
    const char *name);

/**
 * Return 1 if text is empty or UTF-8 without NUL, control characters and
 * non-characters (MQTT 5, 1.5.4), else 0.  Some brokers disconnect on those.
 */
POSTBAG_API int postbag_is_mqtt_text(const char *text, size_t len);

/**
 * Return the standard name of a reason code, such as "not authorized", or
 * "unknown reason"; never NULL.
 * @param is_connack_3_1_1  nonzero: read 0..5 as MQTT 3.1.1 CONNACK codes
 */
POSTBAG_API const char *postbag_reason_text(
    int reason, unsigned is_connack_3_1_1);

#ifdef __cplusplus
}
#endif
#endif
