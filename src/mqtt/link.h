/* SPDX-License-Identifier: MIT */
/*
 * Keeps a transport connected to one of its servers, and reconnects after a
 * failure.  A link failure never counts as a failed attempt of a message.
 *
 *     WAITING --next_try--> CONNECTING --up--> UP
 *        ^                      |              |
 *        +---- lost, timeout, fail, leave -----+
 *
 * Any thread may report a transport event, or a hint that the network is gone
 * or back.  Such a report only sets a flag.  Everything else runs on the engine
 * thread.
 *
 * Each connection attempt has a number, its generation, so that late events of
 * an earlier attempt can be ignored.
 *
 * After a failure, the link waits for a backoff: a random time below a limit
 * that doubles with each failure.  Without the randomness, a whole fleet would
 * retry at the same moments after a power cut.  A connection that proves stable
 * resets the backoff.
 *
 * The details and exceptions are in link.c, at is_stable, back_off, retry_now,
 * may_follow and pause_attempts.
 */
#ifndef POSTBAG_SRC_LINK_H
#define POSTBAG_SRC_LINK_H

#include <stdatomic.h>

#include "base/log.h"
#include "mqtt/timing.h"
#include "mqtt/verdict.h"
#include "postbag/port.h"
#include "postbag/transport.h"

enum link_state { LINK_OFF, LINK_WAITING, LINK_CONNECTING, LINK_UP };
enum link_hint { HINT_NONE, HINT_GONE, HINT_BACK };
enum link_change { LINK_SAME, LINK_CAME_UP, LINK_WENT_DOWN };

/* The moments at which a link calls its `observe` callback: right before
 * connecting, after the CONNACK, and before and after disconnecting. */
enum link_phase { LINK_OPENING, LINK_OPENED, LINK_CLOSING, LINK_CLOSED };

struct link_options {
    const char *name; /* "outbound", "inbound": for the log */
    uint32_t connect_timeout_ms, reconnect_base_ms, reconnect_cap_ms;
    uint32_t stable_ms, start_jitter_ms, session_expiry_s, receive_max;
    uint32_t max_packet, first_server_s, ack_timeout_ms, outage_retry_ms;
    const char *will_topic, *will_payload; /* NULL if there is no last will */
};

struct link {
    const struct postbag_port *port;
    const struct log *log;
    struct postbag_transport *transport;
    const struct postbag_transport_events *events;
    struct link_options options;
    /* An optional callback for each enum link_phase.  At LINK_OPENING it may change
     * `options`.  At LINK_OPENED it may lower the broker's limits in `info`. */
    void (*observe)(void *arg, enum link_phase phase);
    void *observer;
    int sends_early; /* messages need not wait for a SUBACK */

    enum link_state state;
    uint32_t generation;
    uint32_t server; /* the server to try next, modulo the number of servers */
    /* Consecutive failures; the status shows them as link_attempts. */
    uint32_t failures;
    /* While the link waits, the time of the next attempt.  While it connects or
     * disconnects, the time by which that must finish. */
    int64_t next_us;
    /* No attempt is made before this time, because the network was reported
     * gone. */
    int64_t hold_us;
    /* The number of "network is gone" hints logged during the pause that ends at
     * hold_us.  At most two are logged. */
    int holds;
    /* The wall clock minus the monotonic clock.  A jump in this difference shows
     * that the wall clock has been set. */
    int64_t clock_ms;
    int64_t up_us; /* when the connection came up */
    /* Set until the link makes its first attempt.  Network events and clock
     * changes do not shorten this first wait. */
    int is_first;
    /* Set if the last redirect was followed without delay.  If another redirect
     * comes next, the link backs off first, because redirects may form a loop. */
    int is_hasty;
    /* Set if the last attempt ended with EAGAIN.  That error means that the
     * transport has changed its own settings, for example to the keep alive
     * that the broker requires.  The link then retries at once.  A second
     * EAGAIN in a row counts as a normal failure. */
    int has_learned;
    int is_leaving; /* planned disconnect: send nothing new */
    /* Set if the link reconnects in order to log in again.  It then stays with
     * the current server, instead of returning to the first one in the list. */
    int is_renewing;
    int64_t suback_us; /* deadline for the SUBACK; 0 if none is awaited */
    /* Set once the broker has answered this connection's initial subscriptions. */
    int is_subscribed;
    /* The value of `arrivals` when the SUBACK timer started.  If messages have
     * arrived since, the timer restarts instead of timing out. */
    unsigned seen_arrivals;
    /* This connection has had a PUBACK or its SUBACKs, which proves that it
     * works. */
    int proved;
    /* This connection has sent a message or a SUBSCRIBE.  It then counts as stable
     * only if `proved` is set. */
    int was_used;
    /* If set, the connection is closed without a DISCONNECT, so that the broker
     * publishes the last will. */
    unsigned owes_will;
    /* Totals since the start.  `ends` counts failed attempts and lost
     * connections, and includes `refusals` and `timeouts`. */
    uint32_t connects, ends, refusals, timeouts;
    uint32_t renewals; /* reconnects that were asked for */
    struct postbag_link info;
    /* Our certificate's notBefore or 0, and when to check the certificate next. */
    int64_t certificate_start_s, certificate_us;
    /* What the transport last said about the broker's certificate, or NULL. */
    const char *certificate_warning;
    int certificate;           /* the last result of certificate_state */
    enum link_verdict verdict; /* how to react to the last failure */
    char error[280];           /* text of the last failure */
    int error_code;            /* code of the last failure, for the log */

    /* The engine's other link, or NULL.  Its round-trip time helps to judge how
     * long a connection attempt of this link may wait for an answer.  When it
     * connects, this link *follows* it: it tries at once, despite its backoff. */
    const struct link *sibling;
    /* When the link last failed, or when its unanswered attempt began.  Only a later
     * return of the sibling is a reason to follow. */
    int64_t failed_us;
    int has_failed_attempt; /* the latest attempt to end has not connected */
    int has_followed;       /* it may not follow again; see note_failure */
    struct postbag_path path;
    /* When `path` was last read from the transport. */
    int64_t inspected_us;
    int64_t attempt_us; /* when the last attempt began */
    /* The time from the start of the last successful attempt to its CONNACK.  The
     * sender uses it as a first estimate of the link's speed. */
    int64_t handshake_us;
    /* Set if the network, not the broker, ended the last connection.  The backoff
     * is then capped at outage_retry_ms. */
    int is_outage;
    /* The bytes received when the SUBACK timer started.  If enough data has arrived
     * since, the timer restarts instead of timing out. */
    uint64_t seen_bytes;
    /* Network events, such as POSTBAG_ROUTE_ADDED, that are to be handled at
     * news_us. */
    unsigned news;
    int64_t news_us;
    struct early_tries early;
    /* Set if the server was reached but refused the connection.  The link then does
     * not retry early when a new network route appears, since a route would not
     * help. */
    int is_rejected;

    /* The transport's callbacks write the fields below, and the engine thread
     * reads them. */
    struct postbag_link up_info;
    struct {
        int err, reason;
        char text[240];
    } lost;
    atomic_uint up_generation, lost_generation, subscribed_generation;
    atomic_uint arrivals; /* number of messages received */
    atomic_int hint, renew;
};

/* The link borrows `transport`.  If it is NULL, the link stays off. */
void postbag__link_init(struct link *l, const struct postbag_port *port,
    const struct log *log, struct postbag_transport *transport,
    const struct postbag_transport_events *events,
    const struct link_options *options);
/*
 * Returns 1 while the link is starting up, that is, until its first failure or
 * reconnect.  start_jitter_ms can delay the first connection, and the health report
 * must not count that delay as an outage.
 *
 * Always returns 0 if start_jitter_ms is not set, or while the network is reported
 * gone.
 */
int postbag__link_is_starting(const struct link *l, int64_t now_us);
/* Starts the link.  Its first attempt comes after a random delay of less than
 * start_jitter_ms. */
void postbag__link_start(struct link *l, int64_t now_us);
/* Does whatever is due: connects, or handles events and timeouts.  When it returns
 * LINK_WENT_DOWN, the transport has reported a result for every send. */
enum link_change postbag__link_step(struct link *l, int64_t now_us);
/* Reports changes of the network, such as a new route, to the link.  Pass the
 * result of the port's `wait` as `reasons`.  Bits that do not concern the
 * network are ignored. */
void postbag__link_note_network(
    struct link *l, int64_t now_us, unsigned reasons);
/* Asks the transport for the state of the network path, such as its round-trip
 * time, and stores it in l->path. */
void postbag__link_inspect(struct link *l, int64_t now_us);
/* Returns 1 if the link is up to stay, and is not known to be dead.  This reads l->path
 * again. */
int postbag__link_is_alive(struct link *l, int64_t now_us);
/* Returns the time at which postbag__link_step must be called again. */
int64_t postbag__link_deadline(const struct link *l);
/* Abort the connection, log why and back off. */
void postbag__link_fail(struct link *l, int64_t now_us, const char *why);
/* Shortens the backoff by lowering l->failures to `failures`, and logs `why`.  Call
 * it when the cause of the link's failures has been removed.  It does nothing
 * unless the link waits after the end of a connection, and l->failures is higher than
 * `failures`.  So the backoff always grows while attempts fail. */
void postbag__link_ease(
    struct link *l, int64_t now_us, uint32_t failures, const char *why);
/* Call when the broker has refused a message because its topic is forbidden.
 * Some brokers read a client's rights only at login, so this starts a planned
 * reconnect if the connection is at least an hour old. */
void postbag__link_note_denial(struct link *l, int64_t now_us);
/* Does the same if a SUBACK's `reason` may mean that the filter is forbidden. */
void postbag__link_note_suback(struct link *l, int reason, int64_t now_us);
/* Completes a planned disconnect (l->is_leaving), which does not count as a
 * failure.  The caller must first wait until no PUBACK is outstanding, or until
 * l->next_us has passed.  When this function returns, the transport has reported a
 * result for every send. */
void postbag__link_leave(struct link *l, int64_t now_us);
/* Subscribe on a new connection and start the SUBACK timer. */
void postbag__link_subscribe(
    struct link *l, int64_t now_us, const char *const *filters, size_t count);
/* Changes the subscriptions and starts the SUBACK timer.  The transport must
 * have the operation update_subscriptions.  `list` is borrowed until suback_us
 * is 0 again or the link is down. */
void postbag__link_update(struct link *l, int64_t now_us,
    struct postbag_subscription *list, size_t count);
/* The same with the operation update_with_ids, unless `ids` is NULL. */
void postbag__link_update_with_ids(struct link *l, int64_t now_us,
    struct postbag_subscription *list, const uint32_t *ids, size_t count);
/* Turn the link off, with a DISCONNECT unless owes_will is set. */
void postbag__link_stop(struct link *l);

/* Returns 1 if the link is connected, and no disconnect is planned. */
static inline int postbag__link_stays_up(const struct link *l)
{
    return l->state == LINK_UP && !l->is_leaving;
}

/* Returns 1 if messages may be sent now.  Messages wait while a SUBSCRIBE is
 * unanswered, unless l->sends_early is set.  Without this wait, we would not know
 * whether a message or the SUBSCRIBE made the broker hang up. */
static inline int postbag__link_may_send(const struct link *l)
{
    return postbag__link_stays_up(l) && (l->suback_us == 0 || l->sends_early);
}

/* The transport's callbacks report events through these functions, from any
 * thread. */
void postbag__link_note_up(
    struct link *l, uint32_t generation, const struct postbag_link *info);
void postbag__link_note_lost(
    struct link *l, uint32_t generation, int err, int reason, const char *text);
void postbag__link_note_subscribed(struct link *l, uint32_t generation);
void postbag__link_note_arrived(struct link *l);
/* Reports that the network is back (1) or gone (0).  Any thread or signal handler
 * may call this. */
void postbag__link_note_hint(struct link *l, int is_up);
/* Asks for a reconnect, to pick up new credentials.  Any thread or signal handler
 * may call this. */
void postbag__link_note_renewal(struct link *l);

#endif
