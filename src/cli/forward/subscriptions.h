/* SPDX-License-Identifier: MIT */
/*
 * The subscriptions of one session.  MQTT cannot list them, and a broker may
 * restore an old state.  So each connection subscribes to every wanted filter,
 * and unsubscribes from those of earlier configurations, which the database
 * records.
 */
#ifndef POSTBAG_CLI_FORWARD_SUBSCRIPTIONS_H
#define POSTBAG_CLI_FORWARD_SUBSCRIPTIONS_H

#include "forward/context.h"
#include "postbag/transport.h"

/* Set the first three and zero the rest. */
struct subscriptions {
    struct forward_context *ctx;
    const struct route *route; /* NULL: at the remote broker */
    const char *who;           /* for the log */

    struct postbag_subscription *requests; /* the wanted ones first */
    size_t wanted, count;
    char *filters; /* that the requests point into */
    char
        *earlier; /* those recorded before this connection, each with its NUL */
    size_t earlier_count;
    /* One is shared, or was made by release 0.2.0: mosquitto 2.0 keeps the
       options of an existing subscription. */
    int may_lack_no_local;
    int is_announced;
    struct throttle refusals, downgrades, short_sessions;
};

/* After CONNACK, with the store's lock.  `session` names the session among
 * those of this side.  Returns 1 if the broker has lost it, which is logged and
 * counted; else 0 or an error. */
int subscriptions_prepare(
    struct subscriptions *s, const char *session, unsigned is_present);
/* Could two filters have matched this topic, now or when the session's backlog
 * was queued?  Needs the store's lock. */
int subscriptions_overlap_at(const struct subscriptions *s, const char *topic);
/* Log if the broker keeps the session for less than was asked. */
void subscriptions_check_expiry(struct subscriptions *s,
    struct postbag_transport *t, const struct postbag_link *l,
    uint32_t asked_s);
/* No request may be pending.  The transport reports `subscribed`. */
int subscriptions_send(struct subscriptions *s, struct postbag_transport *t);
int subscriptions_are_answered(
    const struct postbag_subscription *requests, size_t count);
/* Log the answers.  Returns 1 if a wanted filter was refused, else 0. */
int subscriptions_judge(struct subscriptions *s);
void subscriptions_free(struct subscriptions *s);

#endif
