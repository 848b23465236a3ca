/* SPDX-License-Identifier: MIT */
/*
 * See forward.h.  Only a new connection makes a broker send unacknowledged
 * messages again.  So with a full outbox the thread disconnects until there is
 * room.  A section that also publishes stays connected, and reconnects then.
 */
#include "forward/forward.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/error.h"
#include "common/when.h"
#include "config/forward_check.h"
#include "forward/delivery.h"
#include "forward/newest.h"
#include "forward/outgoing.h"
#include "forward/retained.h"
#include "forward/subscriptions.h"
#include "forward/uplink.h"

enum {
    PAUSE_MIN_MS = 20,
    PAUSE_MAX_MS = 1000,
    REFUSED_PAUSE_MS = 30000, /* the broker logs each refusal */
    STABLE_MS = 5000,
    CONNECT_TIMEOUT_MS = 10000,
    CLOSE_TIMEOUT_MS = 1000,
    LEASE_CHECK_MS = 2000,
    /* mosquitto keeps this many beyond its max_queued_messages.  They wait
     * there and in TCP's buffers, not in our memory. */
    RECEIVE_MAX = 10000,
    STATE_TOKEN = DELIVERY_SLOTS,
    STATE_UNKNOWN = -1
};

/* Bits for what the transport has reported on this connection. */
enum event { UP = 1, LOST = 2, ANSWERED = 4 };

struct forward {
    struct forward_context *ctx;
    struct route *route;
    char who[SECTION_NAME_MAX + 9], client_id[256];
    struct postbag_transport *transport;
    struct postbag_transport_events callbacks;
    struct postbag_thread *thread;
    atomic_int must_stop;
    struct intake intake;
    struct delivery delivery;
    struct subscriptions subscriptions;
    struct postbag_subscription last_request; /* see close_in_order */

    /* Written by callbacks, before they set the bit that announces it. */
    atomic_uint events;
    struct postbag_link link;
    struct postbag_fault link_fault;
    atomic_int is_state_in_flight;

    /* The thread's own. */
    int64_t subscribe_ms; /* when to subscribe; INT64_MAX: it is done */
    int64_t pause_ms;     /* the last backoff */
    int64_t room_check_ms;
    int is_subscribing, has_refused_filter, was_refusing, is_blocked;
    int has_subscribed; /* on this connection */
    int owes_restore;
    int published_state;
    struct throttle failures;
};

static int64_t earlier(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

/* ---- the transport's callbacks ----------------------------------------- */

static void wake(const struct forward *f)
{
    const struct postbag_port *port = f->ctx->host.port;

    port->wake(port->ctx, f->route->wake);
}

static void post(struct forward *f, enum event event)
{
    f->events |= event;
    wake(f);
}

static void on_up(void *ctx, uint32_t generation, const struct postbag_link *l)
{
    struct forward *f = ctx;

    (void)generation;
    f->link = *l;
    post(f, UP);
}

static void on_lost(
    void *ctx, uint32_t generation, int err, int reason, const char *text)
{
    struct forward *f = ctx;

    (void)generation;
    (void)reason;
    (void)forward_fail(&f->link_fault, err, text);
    post(f, LOST);
}

static void on_subscribed(void *ctx, uint32_t generation)
{
    (void)generation;
    post(ctx, ANSWERED);
}

static void on_settled(
    void *ctx, uint32_t token, int err, int reason, const char *text)
{
    struct forward *f = ctx;

    (void)text;
    if (token != STATE_TOKEN)
        delivery_settled(&f->delivery, token, err, reason);
    else if (err == POSTBAG_EREFUSED)
        host_log(&f->ctx->host, POSTBAG_LOG_WARNING, f->who,
            "the local broker refused state_topic: %s",
            postbag_reason_text(reason, 0));
    if (token == STATE_TOKEN)
        f->is_state_in_flight = 0;
    wake(f);
}

static int on_arrived(
    void *ctx, uint32_t generation, const struct postbag_frame *frame)
{
    struct forward *f = ctx;

    (void)generation;
    return intake_accept(&f->intake, frame);
}

static int store_arrival(void *arg, const struct arrival *a)
{
    struct forward *f = arg;

    return outgoing_store(f->ctx, f->route, a);
}

/* ---- waiting and reporting --------------------------------------------- */

static void sleep_until(const struct forward *f, int64_t until_us)
{
    const struct postbag_port *port = f->ctx->host.port;

    (void)port->wait(port->ctx, f->route->wake,
        earlier(until_us, (when_boot_ms() + LEASE_CHECK_MS) * 1000));
}

static int64_t as_us(int64_t ms)
{
    return ms == INT64_MAX ? ms : ms * 1000;
}

static int may_forward(struct forward *f)
{
    return !f->must_stop && host_has_lease(&f->ctx->host);
}

static int64_t next_pause_ms(struct forward *f, int64_t max_ms)
{
    f->pause_ms = earlier(2 * f->pause_ms + PAUSE_MIN_MS, max_ms);
    return f->pause_ms;
}

static void report(struct forward *f, int err, const struct postbag_fault *why)
{
    int is_link = err <= POSTBAG_ELINK && err >= POSTBAG_EPROTO;

    host_set_blocked(&f->ctx->host, &f->is_blocked, err != POSTBAG_EFENCED);
    if (err == POSTBAG_EFENCED || err == POSTBAG_EAGAIN ||
        !throttle_allows(&f->failures, why->text))
        return;
    host_log(&f->ctx->host, POSTBAG_LOG_WARNING, f->who, "%s%s",
        is_link ? "" : "leaving messages at the local broker: ", why->text);
    f->subscriptions.is_announced = 0;
}

/* ---- one connection ---------------------------------------------------- */

static int begin_session(struct forward *f, struct postbag_fault *why)
{
    struct forward_context *ctx = f->ctx;
    int has_forgotten = 0;

    store_lock(&ctx->store);
    int result = store_read_stream(&ctx->store);
    if (result == POSTBAG_OK)
        result = subscriptions_prepare(
            &f->subscriptions, f->client_id, f->link.session_present);
    /* It has probably lost its retained messages too. */
    if (result == 1 && rules_have_source(&f->route->rules, REMOTE))
        has_forgotten = retained_forget(ctx, NULL) == 1;
    *why = ctx->store.fault;
    store_unlock(&ctx->store);
    if (result < 0)
        return result;
    if (has_forgotten)
        uplink_renew(ctx->uplink);
    subscriptions_check_expiry(
        &f->subscriptions, f->transport, &f->link, UINT32_MAX);
    delivery_connected(&f->delivery, f->transport, &f->link,
        f->subscriptions.may_lack_no_local);
    /* While a full outbox drains, replays would pile up in the session. */
    f->subscribe_ms = f->was_refusing && f->link.session_present
                          ? when_boot_ms() + STABLE_MS
                          : 0;
    f->is_subscribing = f->has_subscribed = 0;
    f->room_check_ms = 0;
    f->published_state = STATE_UNKNOWN;
    return POSTBAG_OK;
}

/* The answers follow the session's backlog, so only the keep alive limits the
 * wait.  Returns when to call again. */
static int64_t step_subscriptions(struct forward *f)
{
    if (f->is_subscribing && (f->events & ANSWERED) == 0)
        return INT64_MAX;
    if (f->is_subscribing)
        f->has_refused_filter = subscriptions_judge(&f->subscriptions);
    if (f->is_subscribing && f->has_refused_filter)
        f->subscribe_ms =
            earlier(f->subscribe_ms, when_boot_ms() + REFUSED_PAUSE_MS);
    f->has_subscribed |= f->is_subscribing;
    f->is_subscribing = 0;
    if (f->intake.is_refusing)
        return INT64_MAX;
    host_set_blocked(&f->ctx->host, &f->is_blocked,
        f->has_refused_filter || (f->is_blocked && f->subscribe_ms == 0 &&
                                     f->subscriptions.count > 0));
    if (f->subscriptions.count == 0)
        return INT64_MAX;
    if (when_boot_ms() < f->subscribe_ms)
        return f->subscribe_ms;
    store_lock(&f->ctx->store);
    (void)retained_prepare_local(f->ctx, f->route);
    (void)newest_prune(&f->ctx->store);
    store_unlock(&f->ctx->store);
    f->events &= ~(unsigned)ANSWERED;
    f->is_subscribing =
        subscriptions_send(&f->subscriptions, f->transport) == POSTBAG_OK;
    f->subscribe_ms =
        f->is_subscribing ? INT64_MAX : when_boot_ms() + PAUSE_MAX_MS;
    return f->subscribe_ms;
}

static void forget_retained(struct forward *f)
{
    store_lock(&f->ctx->store);
    int result = retained_forget(f->ctx, f->route);
    store_unlock(&f->ctx->store);
    if (result == 1)
        host_log(&f->ctx->host, POSTBAG_LOG_WARNING, f->who,
            "the remote broker has gone back to an older retained value: "
            "sending ours again");
}

/* The answers to SUBSCRIBE follow the backlog and the retained values. */
static void step_restore(struct forward *f, int is_queue_empty)
{
    if (f->intake.is_refusing)
        f->route->has_caught_up = 0;
    else if (f->has_subscribed && is_queue_empty)
        f->route->has_caught_up = 1;
    if (f->route->has_caught_up && f->owes_restore) {
        f->owes_restore = 0;
        uplink_renew(f->ctx->uplink);
    }
}

static void publish_state(struct forward *f)
{
    int state = f->ctx->routes.is_remote_up;
    const struct postbag_frame frame = {.topic = f->route->state_topic,
        .payload = state ? "1" : "0",
        .payload_len = 1,
        .retain = 1};

    if (frame.topic == NULL || state == f->published_state ||
        atomic_exchange(&f->is_state_in_flight, 1))
        return;
    if (f->transport->ops->send(f->transport, &frame, STATE_TOKEN) ==
        POSTBAG_OK)
        f->published_state = state;
    else
        f->is_state_in_flight = 0;
}

/* POSTBAG_OK: stay connected, and call again at room_check_ms. */
static int wait_for_room(struct forward *f, struct postbag_fault *why)
{
    int is_first = f->room_check_ms == 0;

    if (when_boot_ms() < f->room_check_ms)
        return POSTBAG_OK;
    *why = intake_refusal(&f->intake);
    if (!f->intake.setup.stays_connected)
        return why->code;
    if (!is_first && intake_has_room(&f->intake))
        return POSTBAG_EAGAIN;
    report(f, why->code, why);
    if (is_first && f->intake.has_stored)
        f->pause_ms = 0;
    f->room_check_ms = when_boot_ms() + next_pause_ms(f, PAUSE_MAX_MS);
    return POSTBAG_OK;
}

/* POSTBAG_EFENCED: we are to stop or to stand by. */
static int check_link(struct forward *f, struct postbag_fault *why)
{
    if (!may_forward(f))
        return POSTBAG_EFENCED;
    if ((f->events & LOST) == 0)
        return POSTBAG_OK;
    *why = f->intake.is_refusing && !f->intake.defers_pubacks
               ? intake_refusal(&f->intake)
               : f->link_fault;
    return why->code;
}

/* A broker reports a lost session only once.  So a CONNACK counts even if the
 * connection has ended since, and a stop waits a moment for it. */
static int wait_until_up(struct forward *f, struct postbag_fault *why)
{
    int64_t until_ms = when_boot_ms() + CONNECT_TIMEOUT_MS;

    while ((f->events & (UP | LOST)) == 0 && when_boot_ms() < until_ms) {
        if (!may_forward(f))
            until_ms = earlier(until_ms, when_boot_ms() + CLOSE_TIMEOUT_MS);
        sleep_until(f, as_us(until_ms));
    }
    if ((f->events & UP) != 0)
        return POSTBAG_OK;
    int err = check_link(f, why);
    return err != POSTBAG_OK
               ? err
               : forward_fail(why, POSTBAG_ELINK, "the broker does not answer");
}

static int serve(struct forward *f, struct postbag_fault *why)
{
    int err = wait_until_up(f, why);

    if (err == POSTBAG_OK)
        err = begin_session(f, why);
    while (err == POSTBAG_OK && (err = check_link(f, why)) == POSTBAG_OK) {
        unsigned news = atomic_exchange(&f->route->news, 0);

        if ((news & NEWS_REMOTE_REVERTED) != 0)
            forget_retained(f);
        /* A value may have expired in the outbox meanwhile. */
        if ((news & (NEWS_REMOTE_UP | NEWS_REMOTE_REVERTED)) != 0 &&
            f->subscribe_ms == INT64_MAX)
            f->subscribe_ms = 0;
        publish_state(f);
        int64_t until_ms = step_subscriptions(f);
        until_ms = earlier(
            until_ms, delivery_step(&f->delivery, (news & NEWS_INBOX) != 0));
        int64_t until_us = intake_step(&f->intake);
        f->owes_restore |= (news & NEWS_RESTORE_DEFERRED) != 0;
        step_restore(f, until_us == INT64_MAX);
        if (f->intake.is_refusing) {
            err = wait_for_room(f, why);
            until_ms = earlier(until_ms, f->room_check_ms);
        }
        if (err == POSTBAG_OK)
            sleep_until(f, earlier(until_us, as_us(until_ms)));
    }
    return err;
}

/* Closing a socket with unread data resets it, and the broker may then miss our
 * last PUBACKs.  The answer to one more request shows that it has read them,
 * and follows its own PUBACKs. */
static void close_in_order(struct forward *f)
{
    int64_t until_ms = when_boot_ms() + CLOSE_TIMEOUT_MS;

    intake_drain(&f->intake);
    if ((f->events & (UP | LOST)) != UP ||
        (!f->intake.has_stored && f->delivery.count == 0))
        return;
    f->last_request = (struct postbag_subscription){
        .filter = "postbag/none", .unsubscribe = 1};
    f->events &= ~(unsigned)ANSWERED;
    if (f->transport->ops->update_subscriptions(
            f->transport, &f->last_request, 1) != POSTBAG_OK)
        return;
    while ((f->events & (ANSWERED | LOST)) == 0 && when_boot_ms() < until_ms)
        sleep_until(f, as_us(until_ms));
}

/* Returns why the connection ended. */
static int connect_and_serve(struct forward *f, struct postbag_fault *why)
{
    /* There is no packet limit, since the broker would drop larger messages
     * without telling us. */
    const struct postbag_connect request = {.session_expiry_s = UINT32_MAX,
        .receive_max = RECEIVE_MAX,
        .timeout_ms = CONNECT_TIMEOUT_MS,
        .will_topic = f->route->state_topic,
        .will_payload = "0"};

    if (!f->intake.setup.stays_connected && !intake_has_room(&f->intake)) {
        *why = intake_refusal(&f->intake);
        return why->code;
    }
    f->events = 0;
    (void)intake_begin(&f->intake, f->transport, 1);
    int err = f->transport->ops->connect(f->transport, &request, &f->callbacks);
    if (err != POSTBAG_OK)
        return forward_fail(why, err, "cannot start to connect");
    err = serve(f, why);
    f->route->has_caught_up = 0;
    int is_broken = (f->events & LOST) != 0 && !f->intake.is_refusing;
    close_in_order(f);
    /* An abort makes the broker publish the will. */
    f->transport->ops->disconnect(
        f->transport, f->must_stop && request.will_topic != NULL);
    intake_end(&f->intake);
    delivery_disconnected(&f->delivery, is_broken);
    f->was_refusing = f->intake.is_refusing;
    /* While a full outbox drains, follow it closely. */
    if (f->intake.has_stored && f->intake.is_refusing)
        f->pause_ms = 0;
    return err;
}

static void run(void *arg)
{
    struct forward *f = arg;

    while (!f->must_stop) {
        struct postbag_fault why = {0};
        int64_t begun_ms = when_boot_ms();
        int err = may_forward(f) ? connect_and_serve(f, &why) : POSTBAG_EFENCED;

        report(f, err, &why);
        if (when_boot_ms() - begun_ms >= STABLE_MS)
            f->pause_ms = 0;
        int64_t until_ms =
            when_boot_ms() + next_pause_ms(f, err == POSTBAG_EREFUSED
                                                  ? REFUSED_PAUSE_MS
                                                  : PAUSE_MAX_MS);
        while (!f->must_stop && when_boot_ms() < until_ms)
            sleep_until(f, as_us(until_ms));
    }
    host_set_blocked(&f->ctx->host, &f->is_blocked, 0);
}

/* ---- start and stop ---------------------------------------------------- */

/* The default is the same for a standby and differs between databases. */
static void choose_client_id(struct forward *f, const char *given)
{
    uint32_t hash = 2166136261u; /* FNV-1a */

    for (const char *c = sqlite3_db_filename(f->ctx->store.db, "main");
         *c != '\0'; c++)
        hash = (hash ^ (unsigned char)*c) * 16777619u;
    if (given != NULL)
        (void)snprintf(f->client_id, sizeof(f->client_id), "%s", given);
    else
        (void)snprintf(f->client_id, sizeof(f->client_id), "postbag-%08lx-%s",
            (unsigned long)hash, f->route->name);
}

static void init(
    struct forward *f, struct forward_context *ctx, struct route *r)
{
    const struct intake_setup setup = {.ctx = ctx,
        .who = f->who,
        .side = LOCAL,
        .subscriptions = &f->subscriptions,
        .wake = r->wake,
        .sink = store_arrival,
        .sink_arg = f,
        .stays_connected =
            r->state_topic != NULL || rules_have_source(&r->rules, REMOTE)};

    *f = (struct forward){.ctx = ctx,
        .route = r,
        .callbacks = {.ctx = f,
            .up = on_up,
            .lost = on_lost,
            .settled = on_settled,
            .arrived = on_arrived,
            .subscribed = on_subscribed},
        .delivery = {.ctx = ctx, .route = r, .who = f->who},
        .subscriptions = {.ctx = ctx, .route = r, .who = f->who}};
    (void)snprintf(f->who, sizeof(f->who), "forward %s", r->name);
    intake_init(&f->intake, &setup);
}

int forward_start(struct forward **out, struct forward_context *ctx,
    struct route *route, const struct config *c, const struct section *s)
{
    const struct postbag_port *port = ctx->host.port;
    struct forward *f = malloc(sizeof(*f));

    if (f == NULL)
        return cli_complain(CLI_ERROR, "out of memory");
    init(f, ctx, route);
    choose_client_id(f, s->keys.forward.mqtt.client_id);
    int code = forward_transport(c, s, f->client_id, &f->transport);
    if (code == CLI_OK && port->thread_start(port->ctx, &f->thread,
                              "postbag-forward", 0, run, f) != POSTBAG_OK)
        code = cli_complain(CLI_ERROR, "cannot start a forward's thread");
    if (code == CLI_OK)
        *out = f;
    else
        forward_stop(f);
    return code;
}

void forward_stop(struct forward *f)
{
    if (f == NULL)
        return;
    const struct postbag_port *port = f->ctx->host.port;

    f->must_stop = 1;
    if (f->thread != NULL) {
        wake(f);
        port->thread_join(port->ctx, f->thread);
    }
    if (f->transport != NULL)
        f->transport->ops->destroy(f->transport);
    intake_destroy(&f->intake);
    subscriptions_free(&f->subscriptions);
    free(f);
}
