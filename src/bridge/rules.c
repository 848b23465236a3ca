/* SPDX-License-Identifier: MIT */
#include "bridge/rules.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/topicfilter.h"

void rules_free(struct rules *r)
{
    for (size_t i = 0; i < r->count; i++) {
        for (int side = LOCAL; side <= REMOTE; side++) {
            postbag__free(r->list[i].prefix[side]);
            postbag__free(r->list[i].filter[side]);
        }
    }
    for (size_t i = 0; i < r->excluded_count; i++)
        postbag__free(r->excluded[i]);
    postbag__free(r->list);
    postbag__free((void *)r->excluded);
    *r = (struct rules){0};
}

/* ---- topics ------------------------------------------------------------ */

int rules_have_source(const struct rules *r, enum side from)
{
    for (size_t i = 0; i < r->count; i++)
        if (r->list[i].is_source[from])
            return 1;
    return 0;
}

int rules_exclude(const struct rules *r, const char *filter)
{
    for (size_t i = 0; i < r->excluded_count; i++)
        if (postbag__filter_covers(r->excluded[i], filter))
            return 1;
    return 0;
}

static int has_prefix(const struct rule *rule)
{
    return rule->prefix[LOCAL][0] != '\0' || rule->prefix[REMOTE][0] != '\0';
}

/* Finds the first matching rule.  Rules with a prefix take precedence. */
static const struct rule *find(
    const struct rules *r, enum side from, const char *topic)
{
    const struct rule *plain = NULL;

    for (const struct rule *rule = r->list; rule < r->list + r->count; rule++) {
        if (!rule->is_source[from] ||
            !postbag__filter_covers(
                postbag__filter_topics(rule->filter[from]), topic))
            continue;
        if (has_prefix(rule))
            return rule;
        plain = plain != NULL ? plain : rule;
    }
    return plain;
}

/*
 * Returns 1 if the option `exclude` blocks this message, which comes from the
 * remote broker.
 *
 * There is one exception.  If `exclude` would block every topic of an `in`
 * rule, it does not apply to that rule.  For example, a user can exclude
 * "cmd/#" so that an `out` rule for "#" does not send commands out.  An `in`
 * rule for "cmd/#" then still brings commands in.
 */
static int is_excluded_on_way_in(const struct rules *r, const struct rule *rule,
    const char *topic, const struct mapping *to)
{
    if (!rule->is_source[LOCAL] && rules_exclude(r, rule->filter[LOCAL]))
        return 0;
    char *local = mapping_topic(to);
    int is_excluded =
        rules_exclude(r, topic) || (local != NULL && rules_exclude(r, local));

    postbag__free(local);
    return is_excluded;
}

enum match rules_map(const struct rules *r, enum side from, const char *topic,
    struct mapping *out)
{
    const struct rule *rule = find(r, from, topic);

    if (rule == NULL)
        return MATCH_NONE;
    size_t len = strlen(rule->prefix[from]);
    /* The topic may lack the prefix, because the filter "a/#" also matches "a".
     * In that case nothing is stripped. */
    *out = (struct mapping){rule->prefix[other_side(from)],
        strncmp(topic, rule->prefix[from], len) == 0 ? topic + len : topic};
    if (r->excluded_count == 0)
        return MATCH_CROSSES;
    return (from == LOCAL ? rules_exclude(r, topic)
                          : is_excluded_on_way_in(r, rule, topic, out))
               ? MATCH_EXCLUDED
               : MATCH_CROSSES;
}

char *mapping_topic(const struct mapping *m)
{
    size_t size = strlen(m->prefix) + strlen(m->rest) + 1;
    char *topic = postbag__alloc(size);

    if (topic != NULL)
        (void)snprintf(topic, size, "%s%s", m->prefix, m->rest);
    return topic;
}

int mapping_equals(const struct mapping *m, const char *topic)
{
    size_t len = strlen(m->prefix);

    return strncmp(topic, m->prefix, len) == 0 &&
           strcmp(topic + len, m->rest) == 0;
}
