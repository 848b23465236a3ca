/* SPDX-License-Identifier: MIT */
/*
 * The filters of one session at a broker: requests them through the link, and
 * keeps the answers.  A refused filter does not affect the others.  Commands and
 * the bridge each have a set, which they store and report in their own way.
 */
#ifndef POSTBAG_SRC_INBOX_SESSION_FILTERS_H
#define POSTBAG_SRC_INBOX_SESSION_FILTERS_H

#include "mqtt/link.h"

/* Some brokers refuse a filter by closing the connection.  When a connection
 * ends, the first unanswered filter gets a strike.  After this many strikes in
 * a row, it counts as refused. */
enum { FILTER_STRIKES = 3 };
enum { FILTER_GRANTED = 1, FILTER_FIRST_ERROR = 0x80 };

struct session_filter {
    char *text;
    int is_stale; /* no longer wanted */
    int reason;   /* the broker's last answer */
    unsigned strikes, qos0;
};

/* Set link and is_bridge, and zero the rest. */
struct session_filters {
    /* We are ending connections ourselves by refusing a message, so no filter
     * gets a strike. */
    int is_refusing;
    struct link *link;
    unsigned is_bridge; /* copied into each request */

    struct session_filter *list;
    size_t count;
    struct postbag_subscription *requests; /* has `count` elements */
    size_t pending;                        /* requests at the transport */
    size_t next_retry;                     /* index into list */
    uint32_t retries;                      /* retries since the last grant */
    int64_t retry_us;                      /* 0: nothing is refused */
};

static inline int filter_is_refused(const struct session_filter *f)
{
    return !f->is_stale &&
           (f->reason >= FILTER_FIRST_ERROR || f->strikes >= FILTER_STRIKES);
}

/* Does nothing if the filter is already listed.  Add stale filters last, so
 * that no message falls between an old filter and its replacement.  No request
 * may be pending. */
POSTBAG_CHECK int postbag__filters_add(
    struct session_filters *s, const char *text, int is_stale);
void postbag__filters_forget(
    struct session_filters *s, struct session_filter *f);
void postbag__filters_forget_stale(struct session_filters *s);
/* Leaves an empty set. */
void postbag__filters_clear(struct session_filters *s);

void postbag__filters_request_all(struct session_filters *s, int64_t now_us);
/* Request one refused filter again.  They take turns, one at a time, because a
 * request may end the connection. */
void postbag__filters_request_refused(
    struct session_filters *s, int64_t now_us);

/* The callback stores the answer in f, or forgets f.  The reason
 * POSTBAG_UNANSWERED means that f has just had its last strike. */
typedef void filter_answer_fn(void *arg, struct session_filter *f, int reason);
/* Call when all requests are answered, or when the connection has ended. */
void postbag__filters_take_answers(
    struct session_filters *s, filter_answer_fn *take, void *arg);
/* Sets retry_us, and returns the number of refused filters. */
unsigned postbag__filters_plan_retry(struct session_filters *s, int64_t now_us,
    uint32_t base_ms, uint32_t cap_ms);

#endif
