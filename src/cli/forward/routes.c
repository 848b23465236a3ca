/* SPDX-License-Identifier: MIT */
/* See routes.h. */
#include "forward/routes.h"

#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "config/config.h"
#include "config/filters.h"
#include "postbag/linux.h"

struct route *route_new(const struct section *s)
{
    const struct postbag_port *port = postbag_linux_port();
    const struct forward_keys *keys = &s->keys.forward;
    struct route *r = malloc(sizeof(*r));

    if (r == NULL)
        return NULL;
    *r = (struct route){.digest = config_section_digest(s),
        .state_topic =
            keys->state_topic != NULL ? strdup(keys->state_topic) : NULL,
        .priority = keys->priority,
        .ttl_ms = keys->ttl_ms,
        .topic_as_key = keys->topic_as_key,
        .retain = keys->retain,
        .coalesce = keys->coalesce};
    memcpy(r->name, s->name, sizeof(r->name));
    (void)snprintf(r->consumer, sizeof(r->consumer), "forward/%s", s->name);
    if (rules_read(&r->rules, keys) == 0 &&
        (r->state_topic != NULL) == (keys->state_topic != NULL) &&
        port->wake_new(port->ctx, &r->wake) == POSTBAG_OK) {
        if (keys->prefix != NULL)
            r->prefix = r->rules.list[0].prefix[REMOTE];
        return r;
    }
    route_free(r);
    return NULL;
}

void route_free(struct route *r)
{
    const struct postbag_port *port = postbag_linux_port();

    if (r == NULL)
        return;
    if (r->wake != NULL)
        port->wake_free(port->ctx, r->wake);
    rules_free(&r->rules);
    free(r->state_topic);
    free(r);
}

void route_tell(struct route *r, enum news news)
{
    const struct postbag_port *port = postbag_linux_port();

    r->news |= news;
    port->wake(port->ctx, r->wake);
}

void routes_replace(struct routes *all, struct route *old, struct route *now)
{
    struct route **at = &all->first;

    (void)pthread_mutex_lock(&all->lock);
    while (*at != old)
        at = &(*at)->next;
    struct route *rest = old != NULL ? old->next : NULL;
    if (now != NULL)
        now->next = rest;
    *at = now != NULL ? now : rest;
    (void)pthread_mutex_unlock(&all->lock);
}

void routes_set_remote_up(struct routes *all, int is_up)
{
    (void)pthread_mutex_lock(&all->lock);
    if (atomic_exchange(&all->is_remote_up, is_up) != is_up)
        for (struct route *r = all->first; r != NULL; r = r->next)
            route_tell(r, is_up ? NEWS_REMOTE_UP : NEWS_REMOTE_DOWN);
    (void)pthread_mutex_unlock(&all->lock);
}

int routes_have_way_in(struct routes *all)
{
    int is_found = 0;

    (void)pthread_mutex_lock(&all->lock);
    for (const struct route *r = all->first; r != NULL; r = r->next)
        is_found |= rules_have_source(&r->rules, REMOTE);
    (void)pthread_mutex_unlock(&all->lock);
    return is_found;
}

int routes_claim(struct routes *all, const char *topic)
{
    (void)pthread_mutex_lock(&all->lock);
    int count = routes_count_filters(all, NULL, REMOTE, topic);
    (void)pthread_mutex_unlock(&all->lock);
    return count > 0;
}

enum match routes_map(const struct routes *all, const struct route *r,
    enum side from, const char *topic, struct mapping *out)
{
    for (const struct route *any = all->first; any != NULL; any = any->next)
        if (from == LOCAL && any->state_topic != NULL &&
            strcmp(any->state_topic, topic) == 0)
            return MATCH_EXCLUDED;
    return rules_map(&r->rules, from, topic, out);
}

static int has_line(const char *lines, const char *line)
{
    size_t len = strlen(line);

    for (; lines != NULL && *lines != '\0'; lines += strcspn(lines, "\n") + 1)
        if (strncmp(lines, line, len) == 0 && lines[len] == '\n')
            return 1;
    return 0;
}

char *routes_filters(
    const struct routes *all, const struct route *r, enum side side)
{
    sqlite3_str *lines = sqlite3_str_new(NULL);

    for (const struct route *one = all->first; one != NULL; one = one->next) {
        for (size_t i = 0; i < one->rules.count; i++) {
            const struct rule *rule = &one->rules.list[i];

            if ((side == REMOTE || one == r) && rule->is_source[side] &&
                !has_line(sqlite3_str_value(lines), rule->filter[side]))
                sqlite3_str_appendf(lines, "%s\n", rule->filter[side]);
        }
    }
    int is_empty = sqlite3_str_errcode(lines) == SQLITE_OK &&
                   sqlite3_str_length(lines) == 0;
    char *text = sqlite3_str_finish(lines);
    return is_empty && text == NULL ? sqlite3_mprintf("%s", "") : text;
}

int routes_count_subscribers(const struct routes *all, const char *filter)
{
    int count = 0;

    for (const struct route *r = all->first; r != NULL; r = r->next) {
        int is_found = 0;

        for (size_t i = 0; i < r->rules.count; i++)
            is_found |= r->rules.list[i].is_source[LOCAL] &&
                        strcmp(r->rules.list[i].filter[LOCAL], filter) == 0;
        count += is_found;
    }
    return count;
}

int routes_count_filters(const struct routes *all, const struct route *r,
    enum side side, const char *topic)
{
    int count = 0;

    for (const struct route *one = all->first; one != NULL; one = one->next) {
        for (size_t i = 0; i < one->rules.count; i++) {
            const struct rule *rule = &one->rules.list[i];

            count += (side == REMOTE || one == r) && rule->is_source[side] &&
                     filter_covers(filter_topics(rule->filter[side]), topic);
        }
    }
    return count;
}
