/* SPDX-License-Identifier: MIT */
/* See bridge.h. */
#include "forward/bridge.h"

#include <stdlib.h>
#include <string.h>

#include "common/error.h"
#include "forward/forward.h"
#include "forward/uplink.h"

/* During a reload, the old sections and the new ones. */
enum { SLOTS = 2 * SECTIONS_MOST };

struct running {
    struct route *route;     /* NULL: unused */
    struct forward *forward; /* NULL: stopped */
};

struct bridge {
    struct forward_context ctx;
    struct postbag *engine;
    int is_once;
    struct running sections[SLOTS];
};

struct bridge *bridge_new(const char *name, int is_once)
{
    struct bridge *b = calloc(1, sizeof(*b));

    if (b == NULL)
        return NULL;
    b->is_once = is_once;
    host_init(&b->ctx.host, name);
    store_init(&b->ctx.store);
    (void)pthread_mutex_init(&b->ctx.routes.lock, NULL);
    b->ctx.uplink = uplink_new(&b->ctx);
    if (b->ctx.uplink != NULL)
        return b;
    bridge_free(b);
    return NULL;
}

static int attach_store(struct bridge *b, const struct config *c)
{
    struct store *s = &b->ctx.store;

    store_lock(s);
    int err = store_attach(s, c, b->engine);
    const struct postbag_fault why = s->fault;
    store_unlock(s);
    if (err == POSTBAG_OK)
        return CLI_OK;
    return err == POSTBAG_EBUSY ? CLI_LOCKED
                                : cli_fail(c->engine.db_path, &why);
}

int bridge_attach(
    struct bridge *b, const struct config *c, struct postbag *engine)
{
    b->engine = engine;
    host_set_engine(&b->ctx.host, engine);
    uplink_wrap(b->ctx.uplink, &c->engine);
    return b->ctx.store.db != NULL ? attach_store(b, c) : CLI_OK;
}

/* ---- sections ---------------------------------------------------------- */

/* In one step, so that the uplink never lacks a rule that both have. */
static void replace(struct bridge *b, struct running *one, struct route *now)
{
    forward_stop(one->forward);
    store_lock(&b->ctx.store);
    routes_replace(&b->ctx.routes, one->route, now);
    store_unlock(&b->ctx.store);
    route_free(one->route);
    *one = (struct running){.route = now};
}

static struct running *slot_for(struct bridge *b, const char *name)
{
    struct running *unused = NULL;

    for (size_t i = SLOTS; i-- > 0;) {
        if (b->sections[i].route == NULL)
            unused = &b->sections[i];
        else if (strcmp(b->sections[i].route->name, name) == 0)
            return &b->sections[i];
    }
    return unused;
}

static int update_route(struct bridge *b, const struct section *s)
{
    struct running *one = slot_for(b, s->name);

    if (one->route != NULL && one->route->digest == config_section_digest(s))
        return CLI_OK;
    struct route *now = route_new(s);
    if (now == NULL || (rules_have_source(&now->rules, REMOTE) &&
                           uplink_start(b->ctx.uplink) != 0)) {
        route_free(now);
        return cli_complain(CLI_ERROR, "out of memory");
    }
    replace(b, one, now);
    return CLI_OK;
}

static const struct section *find_section(
    const struct config *c, const char *name)
{
    for (int i = 0; i < c->section_count; i++)
        if (c->sections[i].type == SECTION_FORWARD &&
            strcmp(c->sections[i].name, name) == 0)
            return &c->sections[i];
    return NULL;
}

static void remove_section(struct bridge *b, struct running *one)
{
    if (rules_have_source(&one->route->rules, REMOTE))
        host_log(&b->ctx.host, POSTBAG_LOG_WARNING, one->route->consumer,
            "the section was removed; any messages that wait for its broker "
            "stay: see postbag inbox ls");
    replace(b, one, NULL);
}

/* Removed sections stop before others start, which may take their client id. */
static int update_sections(struct bridge *b, const struct config *c)
{
    int code = CLI_OK;

    for (int i = 0; i < c->section_count && code == CLI_OK; i++)
        if (c->sections[i].type == SECTION_FORWARD)
            code = update_route(b, &c->sections[i]);
    for (struct running *one = b->sections; one < b->sections + SLOTS; one++)
        if (one->route != NULL && find_section(c, one->route->name) == NULL)
            remove_section(b, one);
    for (struct running *one = b->sections;
         one < b->sections + SLOTS && code == CLI_OK; one++)
        if (one->route != NULL && one->forward == NULL && !b->is_once)
            code = forward_start(&one->forward, &b->ctx, one->route, c,
                find_section(c, one->route->name));
    return code;
}

int bridge_configure(struct bridge *b, const struct config *c, int renews)
{
    int code = b->ctx.store.db == NULL && config_count(c, SECTION_FORWARD) > 0
                   ? attach_store(b, c)
                   : CLI_OK;

    if (code != CLI_OK)
        return code;
    /* Only this thread changes the list. */
    char *before = routes_filters(&b->ctx.routes, NULL, REMOTE);
    code = update_sections(b, c);
    char *after = routes_filters(&b->ctx.routes, NULL, REMOTE);
    if (renews &&
        (before == NULL || after == NULL || strcmp(before, after) != 0))
        uplink_renew(b->ctx.uplink);
    sqlite3_free(before);
    sqlite3_free(after);
    return code;
}

/* ---- the end of an engine ---------------------------------------------- */

void bridge_expect_restart(struct bridge *b)
{
    host_expect_restart(&b->ctx.host);
}

/* The routes stay, since the uplink stores until the engine disconnects. */
void bridge_stop(struct bridge *b)
{
    for (size_t i = 0; b != NULL && i < SLOTS; i++) {
        forward_stop(b->sections[i].forward);
        b->sections[i].forward = NULL;
    }
}

void bridge_detach(struct bridge *b)
{
    if (b == NULL || b->engine == NULL)
        return;
    store_lock(&b->ctx.store);
    store_detach(&b->ctx.store);
    store_unlock(&b->ctx.store);
    host_set_engine(&b->ctx.host, NULL);
    b->engine = NULL;
}

void bridge_free(struct bridge *b)
{
    if (b == NULL)
        return;
    bridge_stop(b);
    uplink_free(b->ctx.uplink);
    for (size_t i = 0; i < SLOTS; i++)
        route_free(b->sections[i].route);
    (void)pthread_mutex_destroy(&b->ctx.routes.lock);
    store_destroy(&b->ctx.store);
    host_destroy(&b->ctx.host);
    free(b);
}
