/* SPDX-License-Identifier: MIT */
/* The [forward] sections of one database, as copies that outlive the
 * configuration.  The list changes only while the store's lock and its own are
 * held, in that order, so either one is enough to read it. */
#ifndef POSTBAG_CLI_FORWARD_ROUTES_H
#define POSTBAG_CLI_FORWARD_ROUTES_H

#include <pthread.h>
#include <stdatomic.h>

#include "config/rules.h"
#include "postbag/port.h"

/* Bits that a section's thread takes from `news`. */
enum news {
    NEWS_INBOX = 1,
    NEWS_REMOTE_UP = 2,
    NEWS_REMOTE_DOWN = 4,
    NEWS_REMOTE_REVERTED = 8,  /* see RETAINED_REVERTED */
    NEWS_RESTORE_DEFERRED = 16 /* see RETAINED_RESTORES */
};

struct route {
    struct route *next;
    char name[SECTION_NAME_MAX + 1];
    char consumer[SECTION_NAME_MAX + 9]; /* of its inbox rows: forward/NAME */
    uint64_t digest;                     /* of the section */
    struct rules rules;
    const char *prefix; /* of the key with that name; NULL: none */
    char *state_topic;  /* NULL: none */
    uint32_t priority, ttl_ms, topic_as_key, retain, coalesce;
    struct postbag_wake *wake; /* of its thread */
    atomic_uint news;
    /* Its thread has stored all that the local broker had for it. */
    atomic_int has_caught_up;
};

struct routes {
    pthread_mutex_t lock;
    struct route *first;
    atomic_int is_remote_up;
};

/* NULL: no memory. */
struct route *route_new(const struct section *s);
void route_free(struct route *r);
void route_tell(struct route *r, enum news news);

/* These take the list's lock.  replace: either route may be NULL. */
void routes_replace(struct routes *all, struct route *old, struct route *now);
void routes_set_remote_up(struct routes *all, int is_up);
int routes_have_way_in(struct routes *all);
/* Does a rule take this topic from the remote broker, or exclude it? */
int routes_claim(struct routes *all, const char *topic);

/* These need one of the locks. */

/* As rules_map, but no state_topic ever leaves the site. */
enum match routes_map(const struct routes *all, const struct route *r,
    enum side from, const char *topic, struct mapping *out);
/* The filters to subscribe to, each once, followed by a newline: at the local
 * broker those of r, at the remote one all.  Free it with sqlite3_free. */
char *routes_filters(
    const struct routes *all, const struct route *r, enum side side);
/* How many sections subscribe to exactly this filter at a local broker? */
int routes_count_subscribers(const struct routes *all, const char *filter);
/* How many of r's filters, as routes_filters lists them, match the topic? */
int routes_count_filters(const struct routes *all, const struct route *r,
    enum side side, const char *topic);

#endif
