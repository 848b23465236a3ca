/* SPDX-License-Identifier: MIT */
/*
 * Who gets which commands: names, filters and handlers.
 *
 * Filled by postbag_on before anything runs, only read after that, so any
 * thread may look without a lock.
 */
#ifndef POSTBAG_SRC_CONSUMERS_H
#define POSTBAG_SRC_CONSUMERS_H

#include <stddef.h>
#include <stdint.h>

#include "base/error.h"
#include "mqtt/service.h"
#include "postbag/inbox.h"

enum order_rule { ORDER_ACCEPT, ORDER_REFUSE, ORDER_DEFER };

/* The options version_..., or a consumer's own; all zero accepts. */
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
    postbag_slow_part slow;      /* goes before the handler; NULL: none */
    struct order_rules versions; /* as the list's when it was added */
    char *identity, *no_identity, *reply_topic; /* its own, or NULL */
    const char *(*slow_error)(void *ctx);       /* or NULL */
    /* As in struct postbag_consumer_options. */
    uint32_t max_attempts, reply_priority;
    int has_outside_effect;
    int (*try_lock)(void *ctx);
    void (*unlock)(void *ctx);
};

/* All zero is the empty list.  The slow ones stand last. */
struct consumers {
    struct consumer *list;
    size_t count;
    struct order_rules versions; /* of those without rules of their own */
    const struct postbag_profile *profile; /* of the broker; may be NULL */
};

/* name and filter are copied.  OK, EINVAL (also a name that is there), ENOMEM;
 * *why (may be NULL) tells. */
POSTBAG_CHECK int postbag__consumers_add(
    struct consumers *c, const struct consumer *one, struct postbag_fault *why);
/* Replace a consumer's own options by copies.  OK, EINVAL or ENOMEM. */
POSTBAG_CHECK int postbag__consumer_set_options(struct consumer *who,
    const struct postbag_consumer_options *o, struct postbag_fault *why);
/* How many have no slow part. */
size_t postbag__consumers_quick(const struct consumers *c);
/* NULL: there is none of that name. */
struct consumer *postbag__consumers_find(struct consumers *c, const char *name);
/* Does any consumer's filter match this topic? */
int postbag__consumers_match(const struct consumers *c, const char *topic);
/* The filter that the broker accepts for consumer n: its own, or a wider one. */
const char *postbag__consumers_subscription(
    const struct consumers *c, size_t n);
/* The filters, for a transport's subscribe: count of them, borrowed from the
 * list; the array is yours.  NULL: no memory. */
const char **postbag__consumers_filters(const struct consumers *c);
/* Release that array.  NULL is fine. */
void postbag__consumers_free_filters(const char **filters);
void postbag__consumers_free(struct consumers *c);

#endif
