/* SPDX-License-Identifier: MIT */
#include "bridge/bridge.h"

#include <stdio.h>

#include "base/hash.h"
#include "bridge/records.h"
#include "bridge/site.h"
#include "bridge/uplink.h"
#include "engine/postbag.h"

enum {
    /* Twice the maximum, because the old and the new [forward] sections both need
     * slots during a reload. */
    SLOTS = 2 * BRIDGE_SECTIONS_MAX,
    SWEEP_US = 5000000,
    SWEEP_MAX_US = 1800000000
};

struct running {
    struct route *route; /* NULL if this slot is unused */
    struct site *site;   /* the local broker's connection; NULL if stopped */
};

struct bridge {
    struct bridge_context ctx;
    struct postbag *engine;
    struct uplink uplink;
    struct running sections[SLOTS];
    /* The thread that stores the messages from the remote broker.  It also deletes
     * obsolete records of retained values. */
    struct postbag_thread *thread;
    atomic_int must_stop;
    /* When obsolete records are next deleted, and the pause between such sweeps.
     * The store's lock guards both. */
    int64_t sweep_us, sweep_pause_us;
};

static int peer_open(struct peer *p, const struct postbag_port *port)
{
    int err = lock_open(&p->direct.lock, port);

    replay_reset(&p->replay, 1, 0);
    return err == POSTBAG_OK ? port->wake_new(port->ctx, &p->wake) : err;
}

static void peer_close(struct peer *p, const struct postbag_port *port)
{
    if (p->wake != NULL)
        port->wake_free(port->ctx, p->wake);
    lock_close(&p->direct.lock);
    replay_drop_list(&p->replay);
}

struct bridge *bridge_new(const struct postbag_port *port, struct log log)
{
    struct bridge *b = postbag__alloc(sizeof(*b));

    if (b == NULL)
        return NULL;
    struct bridge_context *ctx = b->uplink.ctx = &b->ctx;
    ctx->host = (struct host){.port = port, .log = log};
    b->sweep_us = INT64_MAX;
    if (endpoint_open(&b->uplink.endpoint, ctx, NULL, "forward") ==
            POSTBAG_OK &&
        lock_open(&ctx->host.lock, port) == POSTBAG_OK &&
        lock_open(&ctx->store.lock, port) == POSTBAG_OK &&
        lock_open(&ctx->routes.lock, port) == POSTBAG_OK &&
        peer_open(&ctx->remote, port) == POSTBAG_OK)
        return b;
    bridge_free(b);
    return NULL;
}

/* ---- the thread ---- */

static int64_t step_own_work(struct bridge *b)
{
    struct bridge_context *ctx = &b->ctx;
    int64_t at_us = reader_step(&b->uplink.endpoint.reader);

    store_lock(&ctx->store);
    if (host_us(&ctx->host) >= b->sweep_us) {
        if (host_has_lease(&ctx->host))
            (void)records_sweep_orphans(ctx);
        b->sweep_pause_us = lesser(2 * b->sweep_pause_us, SWEEP_MAX_US);
        b->sweep_us = host_us(&ctx->host) + b->sweep_pause_us;
    }
    at_us = lesser(at_us, b->sweep_us);
    store_unlock(&ctx->store);
    return at_us;
}

static void run(void *arg)
{
    struct bridge *b = arg;
    const struct postbag_port *port = b->ctx.host.port;

    while (!b->must_stop)
        (void)port->wait(port->ctx, b->ctx.remote.wake, step_own_work(b));
}

int64_t bridge_step(struct bridge *b)
{
    int64_t at_us = b->uplink.has_store ? step_own_work(b) : INT64_MAX;

    for (size_t i = 0; i < SLOTS; i++)
        if (b->sections[i].site != NULL)
            at_us = lesser(at_us, site_step(b->sections[i].site));
    return at_us;
}

static int attach_store(struct bridge *b, struct postbag_fault *why)
{
    const struct postbag_port *port = b->ctx.host.port;
    struct store *s = &b->ctx.store;

    store_lock(s);
    int err = store_attach(s, b->engine);
    *why = s->db.fault;
    store_unlock(s);
    if (err == POSTBAG_OK && b->thread == NULL && port->thread_start != NULL &&
        port->thread_start(
            port->ctx, &b->thread, "postbag-uplink", 0, run, b) != POSTBAG_OK)
        return postbag__fail(why, POSTBAG_ENOMEM, "cannot start a thread");
    b->uplink.has_store |= err == POSTBAG_OK;
    return err;
}

int bridge_attach(struct bridge *b, struct postbag *engine,
    const char *remote_uri, struct postbag_fault *why)
{
    b->engine = engine;
    host_set_engine(&b->ctx.host, engine);
    uplink_attach(&b->uplink, engine);
    store_lock(&b->ctx.store);
    b->ctx.store.remote_broker = hash_text(HASH_START, remote_uri);
    store_unlock(&b->ctx.store);
    /* Open the database if it has records of retained values, even if no [forward]
     * section is configured now.  Those records must still be cleaned up. */
    return b->uplink.has_store || records_exist(&engine->engine.db) == 1
               ? attach_store(b, why)
               : POSTBAG_OK;
}

/* ---- the [forward] sections of the configuration ---- */

static void route_free(const struct bridge *b, struct route *r)
{
    if (r == NULL)
        return;
    peer_close(&r->local, b->ctx.host.port);
    route_options_free(&r->options);
    postbag__free(r);
}

/* Stops a [forward] section and replaces its route with `now`, which may be NULL.
 * The old route is swapped for the new one atomically.  Otherwise a message from
 * the remote broker could arrive in between, and match neither route. */
static void replace(struct bridge *b, struct running *one, struct route *now)
{
    struct route **at = &b->ctx.routes.first;

    site_stop(one->site);
    store_lock(&b->ctx.store);
    lock_take(&b->ctx.routes.lock);
    while (*at != NULL && *at != one->route)
        at = &(*at)->next;
    struct route *rest = *at != NULL ? (*at)->next : NULL;
    if (now != NULL)
        now->next = rest;
    *at = now != NULL ? now : rest;
    lock_give(&b->ctx.routes.lock);
    store_unlock(&b->ctx.store);
    route_free(b, one->route);
    *one = (struct running){.route = now};
}

static struct running *slot_for(struct bridge *b, const char *name)
{
    struct running *unused = NULL;

    for (size_t i = SLOTS; i-- > 0;) {
        if (b->sections[i].route == NULL)
            unused = &b->sections[i];
        else if (strcmp(b->sections[i].route->options.name, name) == 0)
            return &b->sections[i];
    }
    return unused;
}

/* Adds or replaces the route for the [forward] section *o.  Does nothing if the
 * section's options are unchanged.  A new route takes ownership of the rules and
 * state topics in *o. */
static int update_route(struct bridge *b, struct route_options *o)
{
    struct running *one = slot_for(b, o->name);

    if (one->route != NULL && one->route->options.digest == o->digest)
        return POSTBAG_OK;
    struct route *now = postbag__alloc(sizeof(*now));
    if (now == NULL || peer_open(&now->local, b->ctx.host.port) != POSTBAG_OK) {
        route_free(b, now);
        return POSTBAG_ENOMEM;
    }
    now->options = *o;
    (void)snprintf(now->consumer, sizeof(now->consumer), "forward/%s", o->name);
    o->rules = (struct rules){0};
    o->state_topic[LOCAL] = o->state_topic[REMOTE] = NULL;
    replace(b, one, now);
    return POSTBAG_OK;
}

static void remove_unless_listed(struct bridge *b, struct running *one,
    const struct route_options *list, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(list[i].name, one->route->options.name) == 0)
            return;
    if (rules_have_source(&one->route->options.rules, REMOTE))
        host_log(&b->ctx.host, POSTBAG_LOG_WARNING, one->route->consumer,
            "the section was removed; any messages that wait for its broker "
            "stay: see postbag inbox ls");
    replace(b, one, NULL);
}

int bridge_configure(struct bridge *b, struct route_options *list, size_t count,
    struct postbag_fault *why)
{
    int err =
        !b->uplink.has_store && count > 0 ? attach_store(b, why) : POSTBAG_OK;

    for (size_t i = 0; i < count; i++) {
        if (err == POSTBAG_OK && update_route(b, &list[i]) != POSTBAG_OK)
            err = postbag__fail(why, POSTBAG_ENOMEM, "out of memory");
        route_options_free(&list[i]);
    }
    for (size_t i = 0; i < SLOTS; i++)
        if (b->sections[i].route != NULL)
            remove_unless_listed(b, &b->sections[i], list, count);
    uplink_follow_routes(&b->uplink);
    store_lock(&b->ctx.store);
    b->sweep_pause_us = SWEEP_US;
    b->sweep_us = host_us(&b->ctx.host) + SWEEP_US;
    store_unlock(&b->ctx.store);
    wake_storage(&b->ctx, NULL);
    return err;
}

void bridge_default_client_id(
    const struct bridge *b, const char *section, char *out, size_t size)
{
    (void)snprintf(out, size, "postbag-%08lx-%s",
        (unsigned long)hash_short(b->engine->db_path), section);
}

int bridge_start_section(struct bridge *b, const char *section,
    struct postbag_transport *t, const char *client_id)
{
    struct running *one = slot_for(b, section);

    if (one->site == NULL)
        return site_start(&one->site, &b->ctx, one->route, t, client_id);
    t->ops->destroy(t);
    return POSTBAG_OK;
}

void bridge_probe_now(struct bridge *b)
{
    for (size_t i = 0; i < SLOTS; i++)
        site_probe_now(b->sections[i].site);
}

/* ---- stopping or restarting the engine ---- */

void bridge_expect_restart(struct bridge *b)
{
    host_expect_restart(&b->ctx.host);
}

/* Stops the connections to the local brokers.  The forwarding rules are kept.
 * They are needed to store the messages that the remote broker still sends until
 * the engine disconnects. */
void bridge_stop(struct bridge *b)
{
    for (size_t i = 0; b != NULL && i < SLOTS; i++) {
        site_stop(b->sections[i].site);
        b->sections[i].site = NULL;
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
    const struct postbag_port *port = b->ctx.host.port;

    bridge_stop(b);
    b->must_stop = 1;
    if (b->thread != NULL) {
        wake_storage(&b->ctx, NULL);
        port->thread_join(port->ctx, b->thread);
    }
    endpoint_close(&b->uplink.endpoint);
    for (size_t i = 0; i < SLOTS; i++)
        route_free(b, b->sections[i].route);
    peer_close(&b->ctx.remote, port);
    store_close(&b->ctx.store);
    lock_close(&b->ctx.store.lock);
    lock_close(&b->ctx.routes.lock);
    lock_close(&b->ctx.host.lock);
    postbag__free(b);
}
