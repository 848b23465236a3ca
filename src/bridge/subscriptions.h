/* SPDX-License-Identifier: MIT */
/*
 * The subscriptions of one session.  MQTT cannot list them, and a broker may
 * restore an old state.  So each connection subscribes to every wanted filter,
 * and unsubscribes from those of earlier configurations, which the database
 * records.  Runs on the link's thread.
 */
#ifndef POSTBAG_SRC_BRIDGE_SUBSCRIPTIONS_H
#define POSTBAG_SRC_BRIDGE_SUBSCRIPTIONS_H

#include "bridge/context.h"
#include "inbox/session_filters.h"

struct subscriptions {
    struct bridge_context *ctx;
    struct route *broker;
    const char *log_name;           /* for the log */
    struct session_filters filters; /* the wanted ones first */

    size_t wanted;
    /* The filters recorded before this connection, each with its NUL, and then
       "".  NULL until the first connection.  Guarded by the store's lock. */
    char *earlier;
    int is_announced;
    struct throttle short_sessions;
};

/* After CONNACK, with the store's lock.  `session` names the session among
 * those of this side.  Returns 1 if the broker has lost it, which is logged and
 * counted; else 0 or an error. */
int subscriptions_prepare(
    struct subscriptions *s, const char *session, unsigned is_present);
/* Could two filters have matched this topic when the session's backlog was
 * queued?  Any thread, with the store's lock. */
int subscriptions_overlapped(const struct subscriptions *s, const char *topic);
/* May a wanted filter be new to the session? */
int subscriptions_have_grown(const struct subscriptions *s);
/* Log if the broker keeps the session for less than was asked. */
void subscriptions_check_expiry(struct subscriptions *s);
/* Take and log the answers.  Returns how many wanted filters are refused. */
unsigned subscriptions_judge(struct subscriptions *s, int64_t now_us);
void subscriptions_free(struct subscriptions *s);

#endif
