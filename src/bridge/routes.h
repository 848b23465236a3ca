/* SPDX-License-Identifier: MIT */
/* The [forward] sections of one database.  The list changes only while the
 * store's lock and its own are held, in that order, so either one is enough to
 * read it. */
#ifndef POSTBAG_SRC_BRIDGE_ROUTES_H
#define POSTBAG_SRC_BRIDGE_ROUTES_H

#include "bridge/host.h"
#include "bridge/peer.h"
#include "bridge/rules.h"

enum { ROUTE_NAME_MAX = 64 };

struct route_options {
    uint64_t digest; /* differs if anything of the section does */
    struct rules rules;
    char *state_topic[2]; /* by side; NULL: none */
    int has_prefix;    /* the first rule is from the keys filter and prefix */
    int keeps_session; /* at the remote broker, even without a way in, because
                          a lost session shows that values were lost */
    uint32_t priority, ttl_ms, topic_as_key, retain, coalesce, drop_qos0;
    uint32_t mark_incoming;
    char name[ROUTE_NAME_MAX + 1];
};

struct route {
    struct route *next;
    struct route_options options;
    char consumer[ROUTE_NAME_MAX + 9]; /* of its inbox rows: forward/NAME */
    struct peer local;
    struct throttle overflows, guesses; /* guarded by the store's lock */
};

struct routes {
    struct lock lock;
    struct route *first;
};

void route_options_free(struct route_options *o);

/* As rules_map, but no state topic ever crosses. */
enum match routes_map(const struct routes *all, const struct route *r,
    enum side from, const char *topic, struct mapping *out);
int routes_take(const struct routes *all, const struct route *r, enum side from,
    const char *topic);

/* These count rules whose source is `from`: those of r, or all if it is NULL. */
enum rule_test {
    RULE_ANY,
    RULE_DROPS,   /* by drop_qos0 */
    RULE_MATCHES, /* the topic; equal filters count once */
    RULE_EQUALS,  /* the filter */
    RULE_STORES,  /* some topic of the filter, since drop_qos0 does not apply */
    RULE_REACHES  /* the topic at the other side */
};
unsigned routes_count(const struct routes *all, const struct route *r,
    enum side from, enum rule_test test, const char *text);

#endif
