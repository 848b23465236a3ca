/* SPDX-License-Identifier: MIT */
/* A route is one [forward] section of the configuration.  The list of routes
 * changes only while both the database's mutex (store_lock) and routes.lock are
 * held, in that order.  So either lock is enough to read the list. */
#ifndef POSTBAG_SRC_BRIDGE_ROUTES_H
#define POSTBAG_SRC_BRIDGE_ROUTES_H

#include "bridge/host.h"
#include "bridge/peer.h"
#include "bridge/rules.h"

enum { ROUTE_NAME_MAX = 64 };

struct route_options {
    uint64_t digest; /* a hash of all options, to detect a change */
    struct rules rules;
    /* The state topic at each of the two brokers, indexed by LOCAL and REMOTE.
     * NULL if that broker has none. */
    char *state_topic[2];
    /* Set if the first rule comes from the options `filter` and `prefix`.  The
     * prefix then helps to detect a forwarding loop.  Forwarding adds the prefix
     * once, so a topic that begins with two copies has been through a loop. */
    int has_prefix;
    /* Keep a session at the remote broker even if no rule subscribes there.  The
     * session serves as a test: if the broker loses it, the broker has probably
     * lost its retained values too. */
    int keeps_session;
    uint32_t priority, ttl_ms, topic_as_key, retain, coalesce, drop_qos0;
    uint32_t mark_incoming;
    char name[ROUTE_NAME_MAX + 1];
};

struct route {
    struct route *next;
    struct route_options options;
    /* The consumer name of this route's inbox rows: "forward/NAME". */
    char consumer[ROUTE_NAME_MAX + 9];
    struct peer local;
    /* Rate limits for two warnings, both guarded by store_lock:
     * - overflows: a message was dropped under the option drop_qos0.
     * - guesses: a retained message was dropped because it may be an old value. */
    struct throttle overflows, guesses;
};

struct routes {
    struct lock lock;
    struct route *first;
};

void route_options_free(struct route_options *o);

/* Finds out whether the route `r` forwards `topic` from the side `from`, and to
 * which topic.  Unlike rules_map, it never forwards a topic that is the state_topic
 * of any route. */
enum match routes_map(const struct routes *all, const struct route *r,
    enum side from, const char *topic, struct mapping *out);
int routes_take(const struct routes *all, const struct route *r, enum side from,
    const char *topic);

/* routes_count(all, r, from, test, text) counts the rules that forward from the
 * side `from` and meet the condition `test`.  It searches the route `r`, or all
 * routes if `r` is NULL.  These are the values of `test`. */
enum rule_test {
    RULE_ANY,
    RULE_DROPS, /* the rule has QoS 0, and drop_qos0 is set */
    /* The rule's filter matches the topic `text`.  Rules with the same filter
     * share a subscription, and count as one. */
    RULE_MATCHES,
    RULE_EQUALS, /* the rule's filter is `text` */
    /* The rule's filter overlaps the filter `text`, and the rule's messages are
     * stored.  They are stored unless the rule meets the condition
     * RULE_DROPS. */
    RULE_STORES,
    /* The rule can publish on a topic that matches `text`.  A rule has a filter for
     * each broker, because their topic prefixes may differ.  This test uses the
     * filter for the broker that the rule forwards to. */
    RULE_REACHES
};
unsigned routes_count(const struct routes *all, const struct route *r,
    enum side from, enum rule_test test, const char *text);

#endif
