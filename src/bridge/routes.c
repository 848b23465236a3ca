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

unsigned routes_count(const struct routes *all, const struct route *r,
    enum side from, enum rule_test test, const char *text)
{
    const char *last = "";
    unsigned count = 0;

    for (const struct route *one = all->first; one != NULL; one = one->next) {
        for (size_t i = 0;
             (r == NULL || one == r) && i < one->options.rules.count; i++) {
            const struct rule *rule = &one->options.rules.list[i];

            if (!rule->is_source[from] || !passes(one, rule, from, test, text))
                continue;
            count +=
                test != RULE_MATCHES || strcmp(last, rule->filter[from]) != 0;
            last = rule->filter[from];
        }
    }
    return count;
}
