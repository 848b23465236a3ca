/* SPDX-License-Identifier: MIT */
/*
 * The list of consumers, with their names, topic filters and handlers.
 *
 * postbag_on fills the list before the engine runs.  After that it is
 * read-only, so any thread may read it without a lock.
 */
#ifndef POSTBAG_SRC_CONSUMERS_H
#define POSTBAG_SRC_CONSUMERS_H

#include <stddef.h>
#include <stdint.h>

#include "base/error.h"
#include "mqtt/service.h"
#include "postbag/inbox.h"

enum order_rule { ORDER_ACCEPT, ORDER_REFUSE, ORDER_DEFER };

/* The version_* options, or a consumer's own rules.  All zeros accepts every
 * version. */
struct order_rules {
    enum order_rule gap; /* the only one that may be ORDER_DEFER */
    enum order_rule repeat;
    enum order_rule back;
    uint32_t defer_ms;
    uint32_t defer_rows;
};

struct consumer {
    const char *name;
    const char *filter;
    postbag_handler handler; /* NULL: its commands are pulled (inbox.h) */
    void *ctx;
    postbag_slow_part slow;      /* runs before the handler; NULL: none */
    struct order_rules versions; /* copied from the list when it was added */
    char *identity, *no_identity, *reply_topic; /* its own, or NULL */
    const char *(*slow_error)(void *ctx);       /* or NULL */
    /* As in struct postbag_consumer_options. */
    uint32_t max_attempts, reply_priority;
    int has_outside_effect;
    int (*try_lock)(void *ctx);
    void (*unlock)(void *ctx);
};

/* All zeros is the empty list.  Consumers with a slow part come last. */
struct consumers {
    struct consumer *list;
    size_t count;
    struct order_rules versions;           /* default rules for new consumers */
    const struct postbag_profile *profile; /* of the broker; may be NULL */
};

/* Add a consumer, and copy its name and filter.  Returns OK, EINVAL (also for a
 * duplicate name) or ENOMEM.  *why describes an error; why may be NULL. */
POSTBAG_CHECK int postbag__consumers_add(
    struct consumers *c, const struct consumer *one, struct postbag_fault *why);
/* Replace a consumer's own options with copies of those in *o.  Returns OK,
 * EINVAL or ENOMEM. */
POSTBAG_CHECK int postbag__consumer_set_options(struct consumer *who,
    const struct postbag_consumer_options *o, struct postbag_fault *why);
/* The number of consumers without a slow part. */
size_t postbag__consumers_quick(const struct consumers *c);
/* Returns NULL if no consumer has that name. */
struct consumer *postbag__consumers_find(struct consumers *c, const char *name);
/* Does any consumer's filter match this topic? */
int postbag__consumers_match(const struct consumers *c, const char *topic);
/* The filter that the broker accepts for consumer n: its own, or a wider one. */
const char *postbag__consumers_subscription(
    const struct consumers *c, size_t n);
/* Returns an array of c->count filters for a transport's subscribe, or NULL if
 * out of memory.  The caller frees the array, but the strings are borrowed. */
const char **postbag__consumers_filters(const struct consumers *c);
void postbag__consumers_free(struct consumers *c);

#endif
