/* SPDX-License-Identifier: MIT */
/* The topic filters of one session at a broker.  This module subscribes to them
 * and keeps the broker's answers.  A refused filter does not affect the others.
 * The inbox and the bridge each have such a set, and each stores its set and
 * reports refusals in its own way. */
#ifndef POSTBAG_SRC_INBOX_SESSION_FILTERS_H
#define POSTBAG_SRC_INBOX_SESSION_FILTERS_H

#include "mqtt/link.h"

/* Some brokers refuse a filter by closing the connection instead of answering
 * the SUBSCRIBE.  So when a connection ends, the first unanswered filter is
 * suspected, and gets a "strike".  A filter with this many strikes in a row
 * counts as refused. */
enum { FILTER_STRIKES = 3 };
enum { FILTER_GRANTED = 1, FILTER_FIRST_ERROR = 0x80 };

struct session_filter {
    char *text;
    int is_stale; /* no longer wanted, and to be unsubscribed */
    int reason;   /* the broker's last answer */
    unsigned strikes, qos0;
    int is_held;      /* the broker's session may have it */
    int is_requested; /* this connection has sent a SUBSCRIBE with this `id` */
    /* Only overlap.h sets the next three.  A covered filter is wanted, but a wider one
     * brings its messages.  A stuck one could not be unsubscribed. */
    int is_covered, is_stuck;
    uint32_t id; /* the Subscription Identifier, or 0 */
};

/* Before the first use, set `link` and `is_bridge`, and zero the other fields. */
struct session_filters {
    /* Set while we close connections ourselves because an incoming message cannot
     * be stored.  Such a disconnect gives no filter a strike (see
     * FILTER_STRIKES). */
    int is_refusing;
    struct link *link;
    /* Nonzero if the filters select messages to forward from one broker to another.
     * The value is copied to postbag_subscription.is_bridge in each request. */
    unsigned is_bridge;

    struct session_filter *list;
    size_t count;
    struct postbag_subscription *requests; /* has `count` elements */
    uint32_t *ids;  /* the Subscription Identifier of each request */
    size_t pending; /* how many requests the transport is working on */
    /* Refused filters are retried in turn.  The search for the next one to retry
     * starts after this index in `list`. */
    size_t next_retry;
    /* The number of retries since a refused filter was last granted.  It sets the
     * backoff. */
    uint32_t retries;
    int64_t retry_us; /* when to retry a refused filter; 0 if there is none */
};

static inline int filter_is_needed(const struct session_filter *f)
{
    return !f->is_stale && !f->is_covered;
}

static inline int filter_is_refused(const struct session_filter *f)
{
    return filter_is_needed(f) &&
           (f->reason >= FILTER_FIRST_ERROR || f->strikes >= FILTER_STRIKES);
}

/* Adds a filter, unless it is already listed.  Set is_stale for a filter that must
 * be unsubscribed.  Add stale filters last: the filters that replace them are then
 * subscribed first, so no message is missed.  Do not call this while a request is
 * pending. */
POSTBAG_CHECK int postbag__filters_add(
    struct session_filters *s, const char *text, int is_stale);
void postbag__filters_forget(
    struct session_filters *s, struct session_filter *f);
void postbag__filters_forget_stale(struct session_filters *s);
/* Frees all filters.  The set can be used again. */
void postbag__filters_clear(struct session_filters *s);

/* Sends a request for each filter that is not covered. */
void postbag__filters_request_all(struct session_filters *s, int64_t now_us);
/* Call this when all requests are answered.  It subscribes to the filters that have lost
 * their cover or changed their `id`.  If there are none, every cover is granted, and it
 * unsubscribes from the covered filters. */
void postbag__filters_request_changes(
    struct session_filters *s, int64_t now_us);
/* Subscribes again to one of the filters that the broker has refused.  Each call
 * tries only one, in rotation, because the broker may answer by closing the
 * connection. */
void postbag__filters_request_refused(
    struct session_filters *s, int64_t now_us);

/* A callback that receives the broker's answer for filter `f`.  The callback must
 * store the answer in `f`, or remove `f`.  If `reason` is POSTBAG_UNANSWERED, the
 * broker has left `f` unanswered on FILTER_STRIKES connections in a row. */
typedef void filter_answer_fn(void *arg, struct session_filter *f, int reason);
/* Passes the broker's answers to `take`.  Call it when all requests are answered,
 * or when the connection has ended. */
void postbag__filters_take_answers(
    struct session_filters *s, filter_answer_fn *take, void *arg);
/* Schedules the next retry of a refused filter with backoff, by setting
 * s->retry_us.  Returns the number of refused filters. */
unsigned postbag__filters_plan_retry(struct session_filters *s, int64_t now_us,
    uint32_t base_ms, uint32_t cap_ms);

#endif
