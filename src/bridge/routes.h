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
    uint64_t digest; /* changes with any option of the section */
    struct rules rules;
    char *state_topic[2]; /* by side; NULL: none */
    int has_prefix; /* the first rule is from the keys filter and prefix */
    /* Keep a session at the remote broker even without a way in, because a lost
       session shows that values were lost. */
    int keeps_session;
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

/* routes_count counts the rules whose source is `from` and that pass one of
 * these tests.  It checks the rules of r, or of all routes if r is NULL. */
enum rule_test {
    RULE_ANY,
    RULE_DROPS,   /* drop_qos0 applies to it */
    RULE_MATCHES, /* it matches the topic `text`; equal filters count once */
    RULE_EQUALS,  /* its filter is `text` */
    RULE_STORES,  /* it overlaps `text`, and drop_qos0 does not apply */
    RULE_REACHES  /* its filter at the other side overlaps `text` */
};
unsigned routes_count(const struct routes *all, const struct route *r,
    enum side from, enum rule_test test, const char *text);

#endif
