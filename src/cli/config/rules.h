/* SPDX-License-Identifier: MIT */
/* The topic rules of a [forward] section: which messages cross, and under which
 * name.  They mean what they mean in a mosquitto bridge.  Pure. */
#ifndef POSTBAG_CLI_RULES_H
#define POSTBAG_CLI_RULES_H

#include "config/sections.h"

/* A broker.  The way out has its source at LOCAL, and the way in at REMOTE. */
enum side { LOCAL, REMOTE };

static inline enum side other_side(enum side side)
{
    return side == LOCAL ? REMOTE : LOCAL;
}

/* The arrays are indexed by enum side. */
struct rule {
    int is_source[2];
    char *prefix[2]; /* "": none */
    char *filter[2]; /* the prefix and the pattern */
};

struct rules {
    struct rule *list;
    size_t count;
    char **excluded; /* filters */
    size_t excluded_count;
};

/* What is wrong with the value of one `topic` line, or of `exclude`; NULL if
 * nothing is. */
const char *rules_topic_objection(struct span line);
const char *rules_exclude_objection(const char *text);

/* From values without objections.  -1: no memory.  Free it in either case. */
int rules_read(struct rules *out, const struct forward_keys *keys);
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

#endif
