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
 * - After a successful connect, the engine calls `disconnect` exactly once,
 *   whether the transport reported `up`, `lost` or nothing.
 * - For every successful `send`, the transport reports `settled` exactly once,
 *   before `disconnect` returns.  It never does so for a failed `send`.
 * - `lost` is reported at most once per connection.  Some `settled` events may
 *   still follow it.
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

/** MQTT forbids a NUL in a string.  If a string of an inbound frame has one
    anyway, the transport replaces the NUL by these two bytes.  The command in
    that frame is then stored as dead. */
#define POSTBAG_ENCODED_NUL "\xC0\x80"

/** An inbound or outbound MQTT message.  Pointers are borrowed for the call. */
struct postbag_frame {
    const char *topic;
    const void *payload;
    size_t payload_len;
    /** NULL if there is none.  Like all properties, it needs MQTT 5. */
    const char *content_type;
    const char *response_topic; /**< NULL: none */
    const void *correlation;    /**< Correlation Data */
    size_t correlation_len;     /**< 0: none */
    const struct postbag_property *properties;
    size_t property_count;
    /** The Message Expiry Interval, or 0 if there is none.  Because 0 means
        "none", a transport that receives an interval of 0 must report 1. */
    uint32_t expiry_s;
    unsigned retain;  /**< 0 or 1, as are is_text and dup */
    unsigned is_text; /**< Payload Format Indicator */
    unsigned dup;     /**< the DUP flag; inbound only */
};

/** Facts about a new connection, mostly from its CONNACK.  A field is 0 if its
    value was not given. */
struct postbag_link {
    uint32_t receive_max;
    uint32_t max_packet;  /**< the broker's Maximum Packet Size, in bytes */
    uint32_t keepalive_s; /**< Server Keep Alive */
    unsigned session_present;
    unsigned mqtt_version; /**< 4: MQTT 3.1.1; 5: MQTT 5 */
    uint32_t server;       /**< index among the transport's servers, from 0 */
    /** When the client certificate expires (notAfter), in seconds since 1970. */
    int64_t own_certificate_end_s;
    /** When the server's certificate expires, in seconds since 1970. */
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
    /** The attempt or connection failed.  `err` is ELINK, EPROTO or EREFUSED.
        With EREFUSED, `reason` is the CONNACK or DISCONNECT code.  `text` is
        short and has no credentials.

        Before the event `up`, `err` may also be EAGAIN, which asks the engine
        to retry at once.  Use EAGAIN if the transport has changed its own settings
        for the next attempt.  For example, it may have adopted the keep-alive
        interval that the broker requires. */
    void (*lost)(
        void *ctx, uint32_t generation, int err, int reason, const char *text);
    /** The send with this token ended.  err is POSTBAG_OK (PUBACK below 0x80),
        EREFUSED (with the PUBACK code as reason) or ELINK (delivery unknown).
        text is the PUBACK's unmodified Reason String, or NULL. */
    void (*settled)(
        void *ctx, uint32_t token, int err, int reason, const char *text);
    /** A message arrived.  If this callback returns POSTBAG_OK, the message is
        stored, so send the PUBACK.  If it returns an error, drop the connection
        without a PUBACK so that the broker redelivers, and report no further
        message from this connection.

        Check when your MQTT library sends the PUBACK.  libmosquitto may send it
        before it calls `on_message`, and a crash then loses the command.  In its
        threaded mode it sends it afterwards, but even if this callback has failed. */
    int (*arrived)(
        void *ctx, uint32_t generation, const struct postbag_frame *f);
    /** Report this when the broker has granted every filter of a `subscribe`
        call at QoS 1 or higher, or has answered every request of an
        `update_subscriptions` call. */
    void (*subscribed)(void *ctx, uint32_t generation);
};

/** Parameters of a connection attempt. */
struct postbag_connect {
    /** Identifies this attempt.  Pass it back in the attempt's events. */
    uint32_t generation;
    /** The Session Expiry Interval.  0 asks for a clean session, and UINT32_MAX
        for one that never expires. */
    uint32_t session_expiry_s;
    /** The most unacknowledged inbound messages to allow; 0 means no limit. */
    uint32_t receive_max;
    /** The largest inbound packet to allow; 0 means no limit. */
    uint32_t max_packet;
    uint32_t timeout_ms; /**< a hint; the engine has its own timeout */
    /** The index of the server to try.  Take it modulo the number of servers. */
    uint32_t server;
    /** A retained last will that replaces the transport's own; NULL: none.
        Borrowed until disconnect. */
    const char *will_topic, *will_payload;
};

#define POSTBAG_UNANSWERED (-1)
/** The value of postbag_subscription::is_bridge for a filter whose messages are
    forwarded in both directions between two brokers. */
#define POSTBAG_TWO_WAY 2

/** One request of update_subscriptions. */
struct postbag_subscription {
    const char *filter;
    unsigned unsubscribe; /**< 0: SUBSCRIBE with QoS 1; 1: UNSUBSCRIBE */
    /** POSTBAG_UNANSWERED until the transport stores the broker's code here.
        The code is the granted QoS, or 0x80 or more for a refusal.  Store 0 for
        an UNSUBACK of MQTT 3.1.1, which has no code. */
    int reason;
    void *transport_data; /**< for the transport's own use */
    unsigned qos0;        /**< 1: SUBSCRIBE with QoS 0 instead of QoS 1 */
    /** Whether the subscription is for forwarding between brokers, and so which
        MQTT 5 subscription options to set:
        - 0: not for forwarding.
        - 1: for forwarding.  Set Retain As Published.  Ask for retained
          messages only if the subscription is new.
        - POSTBAG_TWO_WAY: like 1, and also set No Local.  If your operation
          `arrived_filter` can distinguish resent retained messages from new ones,
          ask for retained messages at every SUBSCRIBE, not only at the first. */
    unsigned is_bridge;
};

/** Bits that help to distinguish a new message from a *replay*.  Here a replay is a
    retained message that the broker sends because of a SUBSCRIBE. */
enum postbag_hint {
    POSTBAG_HINT_REPLAY = 1, /**< the message is marked as a replay */
    /** The message has a Subscription Identifier. */
    POSTBAG_HINT_HAS_ID = 2,
    /** The message's Subscription Identifier belongs to an earlier subscription
        request, not to the latest one. */
    POSTBAG_HINT_OLD_ID = 4,
    /** The first SUBACK for the latest subscription request has arrived. */
    POSTBAG_HINT_ANSWERED = 8,
    /** The broker sends retained messages only for a new subscription. */
    POSTBAG_HINT_NEW_ONLY = 16
};

/** What a transport knows about the network path to its server.  A field is 0
    if its value is unknown. */
struct postbag_path {
    /** Totals over all connections, including TCP/IP headers and
        retransmissions. */
    uint64_t bytes_sent, bytes_received;
    /* The rest describes the current attempt or connection. */
    /** The time since the peer's last packet, or since the attempt began if no
        packet has arrived. */
    uint32_t quiet_ms;
    uint32_t round_trip_ms; /**< 0 until the peer has answered */
    /** How many rounds in a row have failed.  A round tries each of the server's
        addresses. */
    uint32_t round;
    /** 1 if the connection has stalled or ended because of the network, rather
        than because of the peer. */
    unsigned is_outage;
    char peer[128]; /**< name and address, for the log */
};

struct postbag_profile;

/**
 * The operations of a transport.  All operations after `destroy` are optional and
 * may be NULL.
 *
 * Later releases may append operations, so another transport's table may be larger
 * than the struct that you compiled with.  If you wrap a transport by copying its
 * table, set struct_size to the size of your copy.
 */
struct postbag_transport_ops {
    size_t struct_size;
    /** Start one connection attempt.  If you return POSTBAG_OK, report the
        event `up` or `lost` afterwards.  If you return EINVAL, ENOMEM, ESTATE
        or ELINK, nothing was started and no event follows.

        The argument `up` is the table of all event callbacks, not just the
        event of that name.  It is borrowed until `disconnect`. */
    int (*connect)(struct postbag_transport *t, const struct postbag_connect *c,
        const struct postbag_transport_events *up);
    /** Copy a frame and publish it with QoS 1.  Errors: EAGAIN (no buffer space
        now), EINVAL (it can never be sent), ELINK, ENOMEM. */
    int (*send)(struct postbag_transport *t, const struct postbag_frame *f,
        uint32_t token);
    /** Subscribe to the filters with QoS 1.  Called once per connection.
        Report the event `subscribed`, or `lost` with EREFUSED.  The engine
        itself detects a missing answer. */
    int (*subscribe)(
        struct postbag_transport *t, const char *const *filters, size_t count);
    /** Close the connection.  If `abort` is 0, send DISCONNECT first.
        Otherwise send none, so that the broker publishes the last will.  Blocks
        until the connection is fully released, perhaps for about a second.
        Never called from an event callback. */
    void (*disconnect)(struct postbag_transport *t, unsigned abort);
    /** Free a disconnected transport. */
    void (*destroy)(struct postbag_transport *t);
    /** Check the transport's options against a profile, for postbag_open().  On
        a violation return EINVAL, and name the option and the rule in `why`. */
    int (*check)(struct postbag_transport *t, const struct postbag_profile *p,
        struct postbag_fault *why);
    /** Report the progress of sending, so that the engine can distinguish a
        slow link from a silent broker.  Must not block.
        - While bytes wait to be sent, return 1.  Set `*taken` to the number of
          bytes that the peer has accepted on this connection.
        - The broker's PUBACKs can be stuck behind a large incoming message.
          While that message arrives, you may also return 1, and count the
          received bytes in `*taken` too.
        - Otherwise, or if you do not know, return 0. */
    int (*transfers)(struct postbag_transport *t, uint64_t *taken);
    /** Return 1 if the broker sees the transports `t` and `other` as one
        client, so that each would disconnect the other (MQTT 5, 3.1.4-3).
        postbag_open() refuses such a pair.  `t` and `other` always have the
        same `ops`. */
    int (*is_rival)(const struct postbag_transport *t,
        const struct postbag_transport *other);
    /** Switch the buffering of sends on or off.  Buffering is initially off.
        - is_on 1: `send` may buffer frames, in order, until the next PUBACK
          arrives.  The engine asks for this while PUBACKs arrive frequently.
        - is_on 0: flush the buffer and stop buffering.  The engine asks for this in
          its first step after 1 ms without a PUBACK.
        Also called while disconnected.  Blocks like `send`. */
    void (*cork)(struct postbag_transport *t, unsigned is_on);
    /** Return a known risk of sending with this transport, as static text, or
        NULL.  postbag_open() logs it as a warning. */
    const char *(*warning)(struct postbag_transport *t);
    /** Send a list of SUBSCRIBE and UNSUBSCRIBE requests, in order.  Store each
        answer in `list`, and then report the event `subscribed`.  A refusal does
        not end the connection.  `list` is borrowed until that event or
        `disconnect`.  After the event, this operation may be called again.

        If this operation is NULL, the engine uses `subscribe` instead.  It then
        cannot unsubscribe from the filters of earlier runs. */
    int (*update_subscriptions)(struct postbag_transport *t,
        struct postbag_subscription *list, size_t count);
    /** Return the QoS of the message that is being reported.  Called only
        during the event `arrived`.  If this operation is NULL, the engine
        assumes QoS 1. */
    unsigned (*arrived_qos)(struct postbag_transport *t);
    /** Return the Session Expiry Interval in seconds: the one in the CONNACK,
        or else the requested one.  Called after the event `up`, for MQTT 5
        only.  With option clean_session, it is also called before the first
        `connect`.  Then return 0, unless your own settings need a session. */
    uint32_t (*session_expiry)(struct postbag_transport *t);
    /** Called from within the event `arrived`, and only there, when the message
        must not be acknowledged.  Try to leave out the PUBACK of this QoS 1
        message, and still keep the connection open.
        - Return 1 if you can.  `arrived` will then return POSTBAG_OK, but you
          must send no PUBACK.
        - Return 0 if you cannot.  `arrived` will then return an error. */
    int (*withhold_puback)(struct postbag_transport *t);
    /** Return 1 if the transports `t` and `other` connect to different brokers,
        or log in as different devices.  `t` and `other` always have the same
        `ops`. */
    int (*is_other_device)(const struct postbag_transport *t,
        const struct postbag_transport *other);
    /* The next three operations are used only for forwarding messages between
     * brokers, not by the engine. */
    /** Return a number that identifies the POSTBAG_TWO_WAY filter that the
        current message matched, or 0 if unknown.  Set `*is_replay` to 1 for a
        retained message that the broker sends because of a SUBSCRIBE.  Called
        only during the event `arrived`. */
    unsigned (*arrived_filter)(
        struct postbag_transport *t, unsigned *is_replay);
    /** Switch deferred PUBACKs on or off.  While they are on, the PUBACK of
        each QoS 1 message is sent only when `acknowledge` is called.  Return 1
        if they are now on, and 0 if is_on is 0 or the transport cannot defer
        them.  Called while disconnected. */
    int (*defer_pubacks)(struct postbag_transport *t, unsigned is_on);
    /** Send the next `count` PUBACKs that defer_pubacks has held back on this
        connection.  EAGAIN means that some are not written yet: call again
        later, with a `count` of 0.  Any thread; does not block. */
    int (*acknowledge)(struct postbag_transport *t, size_t count);
    /** Return EINVAL, with the cause and the remedy in why, if the transport
        could lose a message that it receives.  postbag_on() then fails. */
    int (*check_receiving)(
        struct postbag_transport *t, struct postbag_fault *why);
    /** Called with is_on 1 before the engine's thread starts, and with 0 after
        it has ended.  Both calls are on the application's thread.  Create your
        threads here, so that they do not inherit the low priority of the
        engine's thread. */
    void (*engine_runs)(struct postbag_transport *t, unsigned is_on);
    /** Return #postbag_hint bits.  Forwarding uses them to recognize old retained
        messages on POSTBAG_TWO_WAY filters.  Called in two situations:
        - During the event `arrived`, with is_message 1.  Return the bits that
          describe the arriving message.
        - After the event `up`, with is_message 0.  Only the bit
          POSTBAG_HINT_NEW_ONLY matters then. */
    unsigned (*replay_hints)(struct postbag_transport *t, unsigned is_message);
    /** Describe the network path in `out`, which the caller has zeroed.  Called
        in any state, and every few seconds while connected.  Without this
        operation, the engine cannot adapt its timeouts to the link. */
    void (*inspect)(struct postbag_transport *t, struct postbag_path *out);
    /** Called after the network has changed.  Return 1 if a new connection
        would be better than the current one, for example because the current
        one's local address is gone. */
    int (*is_stranded)(struct postbag_transport *t);
    /** Return the device's name, which is the configured client ID, or NULL.
        Set *certified to the name in the last attempt's client certificate, or
        to "".  Both are borrowed until the next call of any operation.  The
        engine uses them to explain refusals.  The name also completes the default
        of option `source`, so this is first called before any attempt. */
    const char *(*names)(struct postbag_transport *t, const char **certified);
    /** Store the notBefore and notAfter, in seconds since 1970, of the client
        certificate that the next attempt would use.  Change neither if they are
        unknown.  Called in any state, about once a minute from 30 days before
        postbag_link::own_certificate_end_s.  Without this operation, the engine
        warns for all of those days, and sees a renewal only when it reconnects. */
    void (*validity)(
        struct postbag_transport *t, int64_t *start_s, int64_t *end_s);
    /** Copy a frame and publish it with QoS 0, for postbag_publish_live() and
        for the question for the server's time.  No event follows.
        Blocks and fails like `send`.  Return EAGAIN instead of queueing
        more than a few frames.  Also provide `transfers`, or the engine cannot keep
        a flood of live values from delaying alarms. */
    int (*send_qos0)(
        struct postbag_transport *t, const struct postbag_frame *f);
    /** Like update_subscriptions, but give list[i] the Subscription Identifier
        ids[i], unless that is 0 or the broker supports none.  Called instead of
        that operation if consumers' filters overlap, for MQTT 5 only.  Without
        this operation and the next, a command that has no id and matches two
        such filters may run twice. */
    int (*update_with_ids)(struct postbag_transport *t,
        struct postbag_subscription *list, const uint32_t *ids, size_t count);
    /** Return the lowest Subscription Identifier of the message that is being
        reported, or 0.  Called only during the event `arrived`. */
    uint32_t (*arrived_subscription)(struct postbag_transport *t);
    /** Return a flaw of the server's certificate that did not prevent this
        connection, as static text, or NULL.  Called after the event `up`.  The
        engine logs it, and `postbag doctor` shows it. */
    const char *(*certificate_warning)(struct postbag_transport *t);
};

/** The first member of every implementation's own struct. */
struct postbag_transport {
    const struct postbag_transport_ops *ops;
};

/* ---- Broker profiles --------------------------------------------------- */

/** The profile names.  "any" has only MQTT's own rules. */
#define POSTBAG_PROFILES "any, aws, iothub, eventgrid, thingsboard"

/**
 * The published limits of a broker or cloud service.  A field that is 0 or NULL
 * means no limit.  There is no field for QoS: Postbag sends only QoS 0 and 1, which
 * all these brokers accept.
 *
 * If a message breaks a limit, a broker may drop the message or close the
 * connection, without saying which message it was.  So Postbag checks the limits
 * in advance (docs/clouds.md):
 * - At a put, every writer checks the topic, the size and RETAIN.
 * - postbag_open() checks the option `window`.  It also asks the transport to
 *   check the keep-alive interval, the MQTT version and the client ID.
 * - Before a send, the engine checks the bytes in flight.  It also checks topic,
 *   size and RETAIN, because the message may have been queued before the profile
 *   was set.
 */
struct postbag_profile {
    const char *name;
    uint32_t max_topic;   /**< bytes */
    uint32_t max_slashes; /**< the most slashes in a topic */
    /** A topic prefix that does not count towards max_topic and max_slashes,
        such as "$aws/rules/".  The topic level that follows the prefix does not
        count either. */
    const char *uncounted;
    const char *topic_prefixes; /**< allowed prefixes, comma-separated */
    uint32_t max_packet;        /**< bytes of a whole PUBLISH */
    uint32_t max_retained;      /**< bytes of a whole PUBLISH with RETAIN */
    uint32_t max_inflight;      /**< how many messages may be in flight */
    /** The most bytes of unacknowledged packets.  A packet above this limit is
        sent alone. */
    uint32_t max_inflight_bytes;
    uint32_t min_keepalive_s;
    uint32_t max_keepalive_s;
    uint32_t max_client_id; /**< bytes */
    unsigned no_mqtt5;      /**< 1: MQTT 3.1.1 only */
    /** 1 if the broker allows a device only one connection.  Such a profile turns
        on option single_connection, unless the operation `is_other_device`
        returns 1 for the engine's two transports. */
    unsigned one_connection;
};

/* ---- Helpers: any thread, never blocking ------------------------------- */

/** Return the profile of this name, or NULL. */
POSTBAG_API const struct postbag_profile *postbag_profile_find(
    const char *name);

/**
 * Return 1 if `text` is valid UTF-8 and has no NUL, control character or
 * non-character (MQTT 5, 1.5.4), else 0.  An empty text is valid.  Some brokers
 * disconnect when they receive such a character.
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
