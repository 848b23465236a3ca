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

/* What to do with a command whose version skips ahead, repeats or goes back.
 * The rules come from the version_* options, unless a consumer has its own.  A
 * struct of all zeros accepts every version. */
struct order_rules {
    enum order_rule gap; /* only this rule may be ORDER_DEFER */
    enum order_rule repeat;
    enum order_rule back;
    uint32_t defer_ms;
    uint32_t defer_rows;
};

enum { CONSUMER_NAME_BYTES = 64 }; /* at most */

struct consumer {
    const char *name;
    const char *filter;
    /* NULL if the application fetches the commands itself (postbag_inbox_next). */
    postbag_handler handler;
    void *ctx;
    /* Optional work that runs before the handler, outside any transaction. */
    postbag_slow_part slow;
    /* Copied from consumers.versions when this consumer was added. */
    struct order_rules versions;
    /* These override the engine's settings for this consumer.  Each may be NULL. */
    char *identity, *no_identity, *reply_topic;
    /* A function that returns the reason why `slow` has failed.  This field may
     * be NULL. */
    const char *(*slow_error)(void *ctx);
    /* The fields below are copied from struct postbag_consumer_options, which
       describes them. */
    uint32_t max_attempts, reply_priority;
    int has_outside_effect, yield_to_narrower;
    int (*try_lock)(void *ctx);
    void (*unlock)(void *ctx);
    /* Set if `slow` runs a program; see engine/registration.h. */
    int (*was_stopped)(void *ctx);
    /* Set if this is no subscriber, but the worker of an action. */
    struct action *action;
};

/* The list of consumers.  A struct of all zeros is an empty list.  Consumers
 * that have a `slow` function come last in the list. */
struct consumers {
    struct consumer *list;
    size_t count;
    struct order_rules versions;           /* default rules for new consumers */
    const struct postbag_profile *profile; /* of the broker; may be NULL */
    uint32_t max_attempts;                 /* the option; 0 if it is unset */
    struct actions *actions; /* NULL if there are none; see actions/actions.h */
};

/* Returns 1 if the consumer has a slow part that may run only once for a command. */
static inline int consumer_acts_once(
    const struct consumers *c, const struct consumer *who)
{
    return who->slow != NULL &&
           (who->max_attempts != 0 ? who->max_attempts : c->max_attempts) == 1;
}

/* Add a consumer, and copy its name and filter.  Returns OK, EINVAL (also for a
 * duplicate name) or ENOMEM.  *why describes an error; why may be NULL. */
POSTBAG_CHECK int postbag__consumers_add(
    struct consumers *c, const struct consumer *one, struct postbag_fault *why);
/* Replace a consumer's own options with copies of those in *o.  Returns OK,
 * EINVAL or ENOMEM. */
POSTBAG_CHECK int postbag__consumer_set_options(struct consumer *who,
    const struct postbag_consumer_options *o, struct postbag_fault *why);
/* Returns the number of consumers that have no `slow` function. */
size_t postbag__consumers_quick(const struct consumers *c);
/* Returns NULL if no consumer has that name. */
struct consumer *postbag__consumers_find(
    const struct consumers *c, const char *name);
/* Does any consumer's filter match this topic? */
int postbag__consumers_match(const struct consumers *c, const char *topic);
/* Does `who` leave the commands on this topic to a consumer with a narrower filter?
 * Its own filter must match the topic.  Some matching consumer never yields. */
int postbag__consumer_yields(
    const struct consumers *c, const struct consumer *who, const char *topic);
/* Returns the filter to subscribe to for consumer n.  That is the consumer's own
 * filter, or a wider one if the broker requires it. */
const char *postbag__consumers_subscription(
    const struct consumers *c, size_t n);
/* Leaves c->actions to the caller. */
void postbag__consumers_free(struct consumers *c);

#endif
