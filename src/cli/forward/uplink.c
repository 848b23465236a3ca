/* SPDX-License-Identifier: MIT */
/*
 * See uplink.h.  The operations run on the engine's thread, and the events on
 * Paho's.  A thread of its own stores groups of messages, and asks the engine to
 * reconnect once a refused message fits.
 */
#include "forward/uplink.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/when.h"
#include "forward/incoming.h"
#include "forward/subscriptions.h"

#define WHO "forward"

enum {
    /* Incoming messages delay the PUBACKs of outgoing ones, so these are small. */
    RECEIVE_MAX = 32,
    GROUPED_RECEIVE_MAX = 256,
    /* Some brokers refuse a filter by closing the connection.  After this many
     * in a row, one connection does without, so that messages still leave. */
    UNANSWERED_MAX = 3,
    REFUSED_PAUSE_MS = 300000,
    RENEW_PAUSE_MS = 1000,
    ROOM_PAUSE_MIN_MS = 200,
    ROOM_PAUSE_MAX_MS = 30000
};

struct uplink {
    /* First, so that an operation finds the uplink by its transport's table. */
    struct postbag_transport_ops ops;
    const struct postbag_transport_ops *inner;
    struct forward_context *ctx;
    struct postbag_transport_events events;
    struct postbag_wake *wake;
    struct postbag_thread *thread;
    atomic_int must_stop;
    struct intake intake;
    struct subscriptions subscriptions;
    uint32_t session_expiry_s;
    char answer_topic[300]; /* of receipts */

    /* The current connection. */
    struct postbag_transport *transport;
    const struct postbag_transport_events *engine;
    int is_receiving, is_subscribing;
    int unanswered;
    int64_t delivered[LANES]; /* guarded by the store's lock */
    struct postbag_subscription *engine_requests;
    atomic_size_t engine_request_count; /* 0: none is pending */
    atomic_int lacks_filters;
    atomic_int is_redelivery;  /* we reconnect only to get refused messages */
    atomic_int must_subscribe; /* even then */
    atomic_uint connections;   /* that came up */

    /* The thread's own. */
    uint32_t planned; /* the connection that the times are for */
    int64_t room_check_ms, pause_ms, subscribe_ms, renew_ms;
    int is_blocked;
    struct throttle failures;
};

static struct uplink *uplink_of(const struct postbag_transport *t)
{
    return (struct uplink *)(uintptr_t)t->ops;
}

static void wake(const struct uplink *u)
{
    const struct postbag_port *port = u->ctx->host.port;

    port->wake(port->ctx, u->wake);
}

/* ---- events ------------------------------------------------------------ */

static int prepare_session(struct uplink *u, const struct postbag_link *l)
{
    struct forward_context *ctx = u->ctx;
    char session[sizeof(ctx->store.options.dest) + 16];

    (void)snprintf(session, sizeof(session), "%s/%lu", ctx->store.options.dest,
        (unsigned long)l->server);
    int result =
        subscriptions_prepare(&u->subscriptions, session, l->session_present);
    if (result < 0)
        host_log(&ctx->host, POSTBAG_LOG_WARNING, WHO,
            "cannot subscribe at the remote broker: %s", ctx->store.fault.text);
    if (!u->is_receiving)
        return result;
    (void)retained_read_delivered(ctx, u->delivered);
    /* It has probably lost its retained messages too. */
    for (const struct route *r = ctx->routes.first; result == 1 && r != NULL;
         r = r->next)
        (void)retained_forget(ctx, r);
    return result;
}

static void subscribe(struct uplink *u, const struct postbag_link *l)
{
    struct store *store = &u->ctx->store;

    if (atomic_exchange(&u->must_subscribe, 0))
        u->subscriptions.is_announced = 0;
    store_lock(store);
    /* If a reload added the first incoming rule during this connect, the
     * connection has no session.  Subscribe on the next one. */
    int is_early = !u->is_receiving && routes_have_way_in(&u->ctx->routes);
    int result =
        store->db != NULL && !is_early ? prepare_session(u, l) : POSTBAG_OK;
    store_unlock(store);
    u->must_subscribe |= is_early;
    u->lacks_filters = result < 0 && u->is_receiving;
    if (result < 0 || is_early || u->subscriptions.count == 0)
        return;
    if (u->unanswered >= UNANSWERED_MAX) {
        host_log(&u->ctx->host, POSTBAG_LOG_ERROR, WHO,
            "going on without subscribing: the remote broker repeatedly did "
            "not answer; does it allow the filters of the way in?");
        u->unanswered--;
        u->lacks_filters = 1;
        return;
    }
    u->unanswered++;
    u->is_subscribing =
        subscriptions_send(&u->subscriptions, u->transport) == POSTBAG_OK;
    u->lacks_filters = !u->is_subscribing;
}

static void on_up(void *ctx, uint32_t generation, const struct postbag_link *l)
{
    struct uplink *u = ctx;

    /* Replays would pile up in the session while a full inbox drains. */
    if (!atomic_exchange(&u->is_redelivery, 0) || !l->session_present ||
        u->must_subscribe)
        subscribe(u, l);
    if (u->is_receiving)
        subscriptions_check_expiry(
            &u->subscriptions, u->transport, l, u->session_expiry_s);
    u->connections++;
    routes_set_remote_up(&u->ctx->routes, 1);
    wake(u);
    u->engine->up(u->engine->ctx, generation, l);
}

static void on_lost(
    void *ctx, uint32_t generation, int err, int reason, const char *text)
{
    struct uplink *u = ctx;

    u->is_redelivery = 0;
    routes_set_remote_up(&u->ctx->routes, 0);
    u->engine->lost(u->engine->ctx, generation, err, reason, text);
}

static void on_settled(
    void *ctx, uint32_t token, int err, int reason, const char *text)
{
    const struct uplink *u = ctx;

    u->engine->settled(u->engine->ctx, token, err, reason, text);
}

static void on_subscribed(void *ctx, uint32_t generation)
{
    struct uplink *u = ctx;
    size_t count = u->engine_request_count;

    if (u->is_subscribing &&
        subscriptions_are_answered(
            u->subscriptions.requests, u->subscriptions.count)) {
        u->is_subscribing = 0;
        u->unanswered = 0;
        u->lacks_filters = subscriptions_judge(&u->subscriptions);
        wake(u);
    }
    if (count > 0 && subscriptions_are_answered(u->engine_requests, count)) {
        u->engine_request_count = 0;
        u->engine->subscribed(u->engine->ctx, generation);
    }
}

static int on_arrived(
    void *ctx, uint32_t generation, const struct postbag_frame *f)
{
    struct uplink *u = ctx;

    if (u->is_receiving && strcmp(f->topic, u->answer_topic) != 0 &&
        routes_claim(&u->ctx->routes, f->topic))
        return intake_accept(&u->intake, f);
    int err = u->engine->arrived(u->engine->ctx, generation, f);
    /* Its PUBACK has to take its turn. */
    if (err == POSTBAG_OK && u->is_receiving && u->intake.defers_pubacks &&
        u->inner->arrived_qos(u->transport) == 1)
        return intake_accept(&u->intake, f);
    return err;
}

static int store_arrival(void *arg, const struct arrival *a)
{
    struct uplink *u = arg;

    return incoming_store(u->ctx, a, u->delivered);
}

/* ---- operations -------------------------------------------------------- */

static int connect_link(struct postbag_transport *t,
    const struct postbag_connect *c, const struct postbag_transport_events *up)
{
    struct uplink *u = uplink_of(t);
    struct postbag_connect request = *c;
    /* Commands are acknowledged at once, which deferred PUBACKs would delay. */
    int has_commands = c->session_expiry_s != 0;

    u->transport = t;
    u->engine = up;
    u->must_subscribe |= u->is_subscribing;
    u->is_subscribing = 0;
    u->engine_request_count = 0;
    u->is_receiving = routes_have_way_in(&u->ctx->routes);
    int has_groups =
        intake_begin(&u->intake, t, u->is_receiving && !has_commands);
    if (u->is_receiving && !has_commands) {
        request.session_expiry_s = u->session_expiry_s;
        request.receive_max = has_groups ? GROUPED_RECEIVE_MAX : RECEIVE_MAX;
    }
    return u->inner->connect(t, &request, &u->events);
}

static void disconnect_link(struct postbag_transport *t, unsigned abort)
{
    struct uplink *u = uplink_of(t);

    intake_drain(&u->intake);
    u->inner->disconnect(t, abort);
    intake_end(&u->intake);
    routes_set_remote_up(&u->ctx->routes, 0);
}

static int update_subscriptions(struct postbag_transport *t,
    struct postbag_subscription *list, size_t count)
{
    struct uplink *u = uplink_of(t);

    if (list != u->subscriptions.requests) {
        u->engine_requests = list;
        u->engine_request_count = count;
    }
    return u->inner->update_subscriptions(t, list, count);
}

void uplink_wrap(struct uplink *u, const struct postbag_config *engine)
{
    u->inner = engine->transport->ops;
    u->ops = *u->inner;
    u->ops.connect = connect_link;
    u->ops.disconnect = disconnect_link;
    u->ops.update_subscriptions = update_subscriptions;
    engine->transport->ops = &u->ops;
    u->is_redelivery = 0;
    u->session_expiry_s = config_session_expiry_s(engine);
    u->answer_topic[0] = '\0';
    if (engine->receipt_topic != NULL)
        (void)snprintf(u->answer_topic, sizeof(u->answer_topic), "%s/answer",
            engine->receipt_topic);
}

/* ---- the thread -------------------------------------------------------- */

/* Returns when to call again.  Each reconnect costs bytes, so they slow down
 * while they bring no progress. */
static int64_t step_refusal(struct uplink *u)
{
    if (!u->intake.is_refusing)
        return INT64_MAX;
    if (u->room_check_ms == 0) {
        const struct postbag_fault why = intake_refusal(&u->intake);

        if (throttle_allows(&u->failures, why.text))
            host_log(&u->ctx->host, POSTBAG_LOG_WARNING, WHO,
                "leaving messages at the remote broker: %s", why.text);
        u->pause_ms = u->intake.has_stored ? 0 : 2 * u->pause_ms;
        u->pause_ms = u->pause_ms < ROOM_PAUSE_MIN_MS   ? ROOM_PAUSE_MIN_MS
                      : u->pause_ms > ROOM_PAUSE_MAX_MS ? ROOM_PAUSE_MAX_MS
                                                        : u->pause_ms;
        u->room_check_ms = when_boot_ms() + u->pause_ms;
    }
    if (when_boot_ms() < u->room_check_ms)
        return u->room_check_ms;
    u->room_check_ms = when_boot_ms() + 1000;
    if (u->ctx->routes.is_remote_up && intake_has_room(&u->intake)) {
        u->is_redelivery = 1;
        host_reconnect(&u->ctx->host);
    }
    return u->room_check_ms;
}

static int64_t step_filters(struct uplink *u)
{
    if (!u->lacks_filters)
        return INT64_MAX;
    if (when_boot_ms() >= u->subscribe_ms) {
        u->subscribe_ms = when_boot_ms() + REFUSED_PAUSE_MS;
        if (u->ctx->routes.is_remote_up)
            uplink_renew(u);
    }
    return u->subscribe_ms;
}

/* The engine does not reconnect for a request that came during an attempt, so
 * repeat it until a connection has subscribed. */
static int64_t step_renewal(struct uplink *u)
{
    if (!u->must_subscribe || !u->ctx->routes.is_remote_up) {
        u->renew_ms = 0;
        return INT64_MAX;
    }
    if (when_boot_ms() < u->renew_ms)
        return u->renew_ms;
    if (u->renew_ms != 0)
        host_reconnect(&u->ctx->host);
    u->renew_ms = when_boot_ms() + RENEW_PAUSE_MS;
    return u->renew_ms;
}

static void run(void *arg)
{
    struct uplink *u = arg;
    const struct postbag_port *port = u->ctx->host.port;

    while (!u->must_stop) {
        if (u->planned != u->connections || u->subscribe_ms == 0) {
            u->planned = u->connections;
            u->room_check_ms = 0;
            u->subscribe_ms = when_boot_ms() + REFUSED_PAUSE_MS;
        }
        int64_t until_us = intake_step(&u->intake);
        int64_t until_ms = step_refusal(u);
        int64_t filters_ms = step_filters(u);
        int64_t renew_ms = step_renewal(u);

        host_set_blocked(&u->ctx->host, &u->is_blocked,
            u->intake.is_refusing || u->lacks_filters);
        until_ms = filters_ms < until_ms ? filters_ms : until_ms;
        until_ms = renew_ms < until_ms ? renew_ms : until_ms;
        (void)port->wait(port->ctx, u->wake,
            until_ms < until_us / 1000 ? until_ms * 1000 : until_us);
    }
}

int uplink_start(struct uplink *u)
{
    const struct postbag_port *port = u->ctx->host.port;

    return u->thread != NULL || port->thread_start(port->ctx, &u->thread,
                                    "postbag-uplink", 0, run, u) == POSTBAG_OK
               ? 0
               : -1;
}

void uplink_renew(struct uplink *u)
{
    u->must_subscribe = 1;
    host_reconnect(&u->ctx->host);
    wake(u);
}

struct uplink *uplink_new(struct forward_context *ctx)
{
    const struct postbag_port *port = ctx->host.port;
    struct uplink *u = malloc(sizeof(*u));

    if (u == NULL)
        return NULL;
    *u = (struct uplink){.ctx = ctx,
        .events = {.ctx = u,
            .up = on_up,
            .lost = on_lost,
            .settled = on_settled,
            .arrived = on_arrived,
            .subscribed = on_subscribed},
        .subscriptions = {.ctx = ctx, .who = WHO}};
    if (port->wake_new(port->ctx, &u->wake) != POSTBAG_OK) {
        free(u);
        return NULL;
    }
    intake_init(&u->intake, &(struct intake_setup){.ctx = ctx,
                                .who = WHO,
                                .side = REMOTE,
                                .subscriptions = &u->subscriptions,
                                .wake = u->wake,
                                .sink = store_arrival,
                                .sink_arg = u,
                                .stays_connected = 1});
    return u;
}

void uplink_free(struct uplink *u)
{
    if (u == NULL)
        return;
    const struct postbag_port *port = u->ctx->host.port;

    u->must_stop = 1;
    if (u->thread != NULL) {
        wake(u);
        port->thread_join(port->ctx, u->thread);
    }
    port->wake_free(port->ctx, u->wake);
    intake_destroy(&u->intake);
    subscriptions_free(&u->subscriptions);
    free(u);
}
