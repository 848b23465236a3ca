/* SPDX-License-Identifier: MIT */
/* The topic rules of a [forward] section of the configuration: which messages are
 * forwarded, and under which topic.  The rules mean the same as in a mosquitto
 * bridge.  These functions do no I/O. */
#ifndef POSTBAG_SRC_BRIDGE_RULES_H
#define POSTBAG_SRC_BRIDGE_RULES_H

#include <stddef.h>

/* The two brokers of a forwarding rule.  An `out` rule forwards from LOCAL to
 * REMOTE, and an `in` rule from REMOTE to LOCAL. */
enum side { LOCAL, REMOTE };

static inline enum side other_side(enum side side)
{
    return side == LOCAL ? REMOTE : LOCAL;
}

/* The arrays are indexed by enum side. */
struct rule {
    int is_source[2];
    int is_qos0;
    char *prefix[2]; /* "" if there is no prefix */
    char *filter[2]; /* the prefix followed by the rule's pattern */
};

struct rules {
    struct rule *list;
    size_t count;
    char **excluded; /* the topic filters of the option `exclude` */
    size_t excluded_count;
};

void rules_free(struct rules *r);

/* Does any rule forward messages from this broker? */
int rules_have_source(const struct rules *r, enum side from);

/* The topic that a message gets at the other broker: `prefix` followed by
 * `rest`. */
struct mapping {
    const char *prefix, *rest;
};

enum match { MATCH_NONE, MATCH_EXCLUDED, MATCH_CROSSES };

/* Finds out whether the rules forward `topic` from the broker `from`.  If the
 * result is MATCH_CROSSES, *out is the topic at the other broker.  out->prefix
 * points into the rules, and out->rest points into `topic`. */
enum match rules_map(const struct rules *r, enum side from, const char *topic,
    struct mapping *out);

/* Returns 1 if a single filter of the option `exclude` matches every topic that
 * `filter` matches.  `filter` refers to topics at the local broker. */
int rules_exclude(const struct rules *r, const char *filter);

/* Joins m->prefix and m->rest into a string that the caller frees.  Returns NULL if
 * out of memory. */
char *mapping_topic(const struct mapping *m);
int mapping_equals(const struct mapping *m, const char *topic);

#endif
