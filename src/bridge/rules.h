/* SPDX-License-Identifier: MIT */
/* The topic rules of a [forward] section: which messages cross, and under which
 * name.  They mean what they mean in a mosquitto bridge.  Pure. */
#ifndef POSTBAG_SRC_BRIDGE_RULES_H
#define POSTBAG_SRC_BRIDGE_RULES_H

#include <stddef.h>

/* A broker.  The way out has its source at LOCAL, and the way in at REMOTE. */
enum side { LOCAL, REMOTE };

static inline enum side other_side(enum side side)
{
    return side == LOCAL ? REMOTE : LOCAL;
}

/* The arrays are indexed by enum side. */
struct rule {
    int is_source[2];
    int is_qos0;
    char *prefix[2]; /* "": none */
    char *filter[2]; /* the prefix and the pattern */
};

struct rules {
    struct rule *list;
    size_t count;
    char **excluded; /* filters */
    size_t excluded_count;
};

void rules_free(struct rules *r);

/* Does any rule take messages from this side? */
int rules_have_source(const struct rules *r, enum side from);

/* The name of a topic on the other side: `prefix`, then `rest`. */
struct mapping {
    const char *prefix, *rest;
};

enum match { MATCH_NONE, MATCH_EXCLUDED, MATCH_CROSSES };

/* `out` is filled if it crosses, and points into the rules and the topic. */
enum match rules_map(const struct rules *r, enum side from, const char *topic,
    struct mapping *out);

/* Does `exclude` cover all topics of this local filter? */
int rules_exclude(const struct rules *r, const char *filter);

/* Joins prefix and rest into a string that the caller frees.  NULL: no
 * memory. */
char *mapping_topic(const struct mapping *m);
int mapping_equals(const struct mapping *m, const char *topic);

#endif
