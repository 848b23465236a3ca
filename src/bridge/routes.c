/* SPDX-License-Identifier: MIT */
#include "bridge/routes.h"

#include <string.h>

#include "base/mem.h"
#include "base/topicfilter.h"

void route_options_free(struct route_options *o)
{
    rules_free(&o->rules);
    postbag__free(o->state_topic[LOCAL]);
    postbag__free(o->state_topic[REMOTE]);
}

enum match routes_map(const struct routes *all, const struct route *r,
    enum side from, const char *topic, struct mapping *out)
{
    for (const struct route *any = all->first; any != NULL; any = any->next)
        if (any->options.state_topic[from] != NULL &&
            strcmp(any->options.state_topic[from], topic) == 0)
            return MATCH_EXCLUDED;
    return rules_map(&r->options.rules, from, topic, out);
}

int routes_take(const struct routes *all, const struct route *r, enum side from,
    const char *topic)
{
    struct mapping to;

    return routes_map(all, r, from, topic, &to) == MATCH_CROSSES;
}

static int passes(const struct route *r, const struct rule *rule,
    enum side from, enum rule_test test, const char *text)
{
    const char *filter = postbag__filter_topics(rule->filter[from]);

    switch (test) {
    case RULE_DROPS:
        return r->options.drop_qos0 && rule->is_qos0;
    case RULE_MATCHES:
        return postbag__filter_covers(filter, text);
    case RULE_EQUALS:
        return strcmp(rule->filter[from], text) == 0;
    case RULE_STORES:
        return !(r->options.drop_qos0 && rule->is_qos0) &&
               postbag__filters_overlap(filter, postbag__filter_topics(text));
    case RULE_REACHES:
        return postbag__filters_overlap(rule->filter[other_side(from)], text);
    case RULE_ANY:
        break;
    }
    return 1;
}

/* Returns 1 if `rule` is the first rule with its filter.  The search begins at
 * the route `r`, which must be the rule's own route or an earlier one. */
static int is_first(
    const struct route *r, const struct rule *rule, enum side from)
{
    for (;; r = r->next)
        for (size_t i = 0; i < r->options.rules.count; i++) {
            const struct rule *other = &r->options.rules.list[i];

            if (other->is_source[from] &&
                strcmp(other->filter[from], rule->filter[from]) == 0)
                return other == rule;
        }
}

unsigned routes_count(const struct routes *all, const struct route *r,
    enum side from, enum rule_test test, const char *text)
{
    unsigned count = 0;

    for (const struct route *one = all->first; one != NULL; one = one->next) {
        for (size_t i = 0;
             (r == NULL || one == r) && i < one->options.rules.count; i++) {
            const struct rule *rule = &one->options.rules.list[i];

            count += rule->is_source[from] &&
                     passes(one, rule, from, test, text) &&
                     (test != RULE_MATCHES ||
                         is_first(r != NULL ? r : all->first, rule, from));
        }
    }
    return count;
}
