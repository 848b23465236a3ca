/* SPDX-License-Identifier: MIT */
/*
 * Keeps a transport connected to one of its servers, with jittered backoff.
 *
 *     WAITING --next_try--> CONNECTING --up--> UP
 *        ^                      |              |
 *        +---- lost, timeout, fail, leave -----+
 *
 * Events and hints come from any thread and only set flags.  Each attempt has a
 * generation number, so events of an earlier one are ignored.  Everything else
 * runs on the engine thread.  A link failure never counts against a message.
 *
 * Delays use full jitter, since plain doubling would keep a fleet in step after a
 * power cut.  The backoff resets after a stable connection.  A connection that has
 * sent a message counts as stable only after a PUBACK.  An idle connection needs
 * no PUBACK, because a quiet device would otherwise back off further with each
 * outage.
 *
 * - A redirect is followed at once, but only once in a row.
 * - A stable connection that breaks is retried at the same server, because the
 *   fault is probably local. "Session taken over" neither resets the backoff
 *   nor changes the server.
 * - A network hint or a clock change ends a wait early.  The first wait after the
 *   start is an exception: after a power cut, a whole fleet gets these events at
 *   the same time, and would connect all at once.
 * - A hint that the network is gone lasts for reconnect_cap_ms at most, since
 *   the opposite hint may be lost.
 * - A planned reconnect waits for open PUBACKs, and counts as no failure.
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

/* The moments at which `observe` is called: right before connecting, after the
 * CONNACK, and before and after disconnecting. */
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
    /* An optional callback.  At LINK_OPENING it may change `options`, and at
     * LINK_OPENED it may lower the limits in `info`. */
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
    int holds;        /* how often that wait for the network has been logged */
    int64_t clock_ms; /* wall clock minus monotonic clock */
    int64_t up_us;    /* when the connection came up */
    /* The link is waiting for its first attempt since the start. */
    int is_first;
    int is_hasty; /* the last redirect was followed without delay */
    /* The last attempt ended with EAGAIN, and was retried without delay. */
    int has_learned;
    int is_leaving; /* planned disconnect: send nothing new */
    /* The application asked for this reconnect.  The link then stays with the
     * current server, instead of returning to the first one in the list. */
    int is_renewing;
    int64_t suback_us;      /* deadline for the SUBACK; 0 if none is awaited */
    int is_subscribed;      /* the initial subscriptions are answered */
    unsigned seen_arrivals; /* the value of `arrivals` when suback_us was set */
    int proved;             /* this connection got a PUBACK or its SUBACKs */
    int was_used; /* this connection has sent a message or a SUBSCRIBE */
    /* Close without DISCONNECT, so that the broker sends the will. */
    unsigned owes_will;
    /* Totals since the start.  `ends` counts failed attempts and lost
     * connections, and includes `refusals` and `timeouts`. */
    uint32_t connects, ends, refusals, timeouts;
    struct postbag_link info;
    enum link_verdict verdict; /* how to react to the last failure */
    char error[280];           /* text of the last failure */
    int error_code;            /* code of the last failure, for the log */

    const struct link *sibling; /* the engine's other link, or NULL */
    struct postbag_path path;
    int64_t inspected_us; /* when path was read */
    int64_t attempt_us;   /* when the last attempt began */
    /* Time from the start of that attempt to its CONNACK. */
    int64_t handshake_us;
    int is_outage; /* the network ended the last connection, not the broker */
    uint64_t seen_bytes; /* bytes received when suback_us was set */
    /* Network events, such as POSTBAG_ROUTE_ADDED, that are to be handled at
     * news_us. */
    unsigned news;
    int64_t news_us;
    struct early_tries early;
    /* The server was reached but refused the connection.  A new network route
     * would not help, so it causes no early retry. */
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
/* Returns 1 while a link that uses start_jitter_ms is still starting: it waits for
 * its first attempt, makes that attempt, or is on its first connection.  Returns 0
 * after any failure, and while the network is reported gone. */
int postbag__link_is_starting(const struct link *l, int64_t now_us);
/* Starts the link.  Its first attempt comes after a random part of
 * start_jitter_ms. */
void postbag__link_start(struct link *l, int64_t now_us);
/* Does whatever is due: connects, or handles events and timeouts.  When it returns
 * LINK_WENT_DOWN, the transport has reported a result for every send. */
enum link_change postbag__link_step(struct link *l, int64_t now_us);
/* Records changes of the network.  `reasons` is the result of the port's `wait`;
 * its other bits are ignored. */
void postbag__link_note_network(
    struct link *l, int64_t now_us, unsigned reasons);
/* Refresh l->path from the transport. */
void postbag__link_inspect(struct link *l, int64_t now_us);
/* When to step again. */
int64_t postbag__link_deadline(const struct link *l);
/* Abort the connection, log why and back off. */
void postbag__link_fail(struct link *l, int64_t now_us, const char *why);
/* Call when the cause of the failures has been removed.  Shortens the backoff as
 * if there had been only `failures` failures.  `why` is logged. */
void postbag__link_ease(
    struct link *l, int64_t now_us, uint32_t failures, const char *why);
/* Complete a planned disconnect, once nothing is in flight or next_us has
 * passed.  Afterwards the transport has reported a result for every send. */
void postbag__link_leave(struct link *l, int64_t now_us);
/* Subscribe on a new connection and start the SUBACK timer. */
void postbag__link_subscribe(
    struct link *l, int64_t now_us, const char *const *filters, size_t count);
/* Changes the subscriptions and starts the SUBACK timer.  The transport must
 * have the operation update_subscriptions.  `list` is borrowed until suback_us
 * is 0 again or the link is down. */
void postbag__link_update(struct link *l, int64_t now_us,
    struct postbag_subscription *list, size_t count);
/* Turn the link off, with a DISCONNECT unless owes_will is set. */
void postbag__link_stop(struct link *l);

/* Returns 1 if messages may be sent now.  They normally wait for a pending SUBACK.
 * If a subscription and a message were pending together and the broker hung up, we
 * could not tell which of them was the cause. */
static inline int postbag__link_may_send(const struct link *l)
{
    return l->state == LINK_UP && !l->is_leaving &&
           (l->suback_us == 0 || l->sends_early);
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
