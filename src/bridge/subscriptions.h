/* SPDX-License-Identifier: MIT */
/*
 * The subscriptions of one session.  We cannot know which ones the broker has: MQTT
 * cannot list them, and a broker may restore an old state.  So on each connection
 * we subscribe to every wanted filter.  We also unsubscribe from the filters of
 * earlier configurations.  The database records those filters.  This module runs on
 * the link's thread.
 */
#ifndef POSTBAG_SRC_BRIDGE_SUBSCRIPTIONS_H
#define POSTBAG_SRC_BRIDGE_SUBSCRIPTIONS_H

#include "bridge/context.h"
#include "inbox/session_filters.h"

struct subscriptions {
    struct bridge_context *ctx;
    struct route *broker;
    const char *log_name; /* the prefix of log lines */
    /* The filters that the rules want come first, followed by those to unsubscribe
     * from. */
    struct session_filters filters;

    size_t wanted;
    /* The session's filters from earlier connections, as loaded from the database
     * when this connection began.  Each ends with a NUL, and an empty string ends
     * the list.  NULL until the first connection.  Guarded by store_lock. */
    char *earlier;
    int is_announced;
    struct throttle short_sessions;
};

/* Builds the session's list of filters, and saves it in the database.  Call it
 * after the CONNACK, with store_lock held.  `session` is the name to save the
 * list under.  `is_present` is the CONNACK's flag Session Present.  Returns 1
 * if the broker has lost the session, and otherwise 0 or an error. */
int subscriptions_prepare(
    struct subscriptions *s, const char *session, unsigned is_present);
/* Returns 1 if the broker may have queued two copies of a message on this topic
 * while we were disconnected.  That is possible if two of the session's filters
 * from earlier connections match the topic.  Also returns 1 if those filters are
 * not loaded yet.  Any thread may call this, with store_lock held. */
int subscriptions_overlapped(const struct subscriptions *s, const char *topic);
/* Returns 1 if the rules may want a filter that the session did not have when this
 * connection began.  Returns 0 if the session certainly had every wanted filter.
 *
 * The wanted filters are compared with s->earlier position by position.  So moving
 * or removing a filter can also give 1. */
int subscriptions_have_grown(const struct subscriptions *s);
/* Logs a warning if the broker granted a shorter session expiry than we asked
 * for. */
void subscriptions_check_expiry(struct subscriptions *s);
/* Processes and logs the broker's answers to our SUBSCRIBE, and schedules a retry
 * for refused filters.  Returns how many of the wanted filters are refused. */
unsigned subscriptions_judge(struct subscriptions *s, int64_t now_us);
void subscriptions_free(struct subscriptions *s);

#endif
