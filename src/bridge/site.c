/* SPDX-License-Identifier: MIT */
#include "bridge/site.h"

#include <stdio.h>

#include "bridge/delivery.h"
#include "bridge/endpoint.h"

enum {
    PAUSE_MAX_MS = 1000,
    /* The longest pause after a refused connect.  It is long because the broker
     * logs each refusal. */
    REFUSED_PAUSE_MS = 30000,
    /* The longest waits for the broker's last answer.  It comes after the broker's
     * whole backlog, and the broker may share a card that stalls. */
    CLOSE_US = DB_STALL_MS * 1000,
    CLOSE_AT_STOP_US = 1000000,
    LEASE_CHECK_US = 2000000,
    /* A standby relay's first pause between checks of the lease; later ones
     * grow. */
    LEASE_WAIT_US = 20000
};

static const struct link_options link_options = {.name = "local",
    .connect_timeout_ms = 10000,
    .reconnect_base_ms = 20,
    .reconnect_cap_ms = PAUSE_MAX_MS,
    .stable_ms = 5000,
    .start_jitter_ms = 1,
    .ack_timeout_ms = 60000,
    .session_expiry_s = UINT32_MAX,
    /* A large receive_max lets mosquitto keep more messages for us, because
     * messages in flight do not count against its max_queued_messages.  It costs us
     * no memory: until we read them, the messages wait in the broker and in TCP's
     * buffers. */
    .receive_max = 10000,
    .will_payload = "0"};

struct site {
    struct bridge_context *ctx;
    struct route *route;
    char log_name[ROUTE_NAME_MAX + 9];
    struct postbag_thread *thread;
    atomic_int must_stop;
    struct link link;
    struct postbag_transport_events events;
    struct endpoint endpoint;
    struct delivery delivery;

    /* A dummy UNSUBSCRIBE that we send before closing the connection.  The broker
     * reads packets in order.  So when it answers this one, it has also read all
     * our earlier PUBACKs.  Its filter is NULL until it is sent. */
    struct postbag_subscription last_request;
    /* The deadline for closing the connection, or 0 if it is not being closed. */
    int64_t close_us;
    int64_t lease_pause_us;
    int is_broken;   /* the connection was lost, not closed by us */
    int has_hung_up; /* the broker disconnected over a refused message */
    int is_down;
    int published_state; /* the last value sent on state_topic; -1 if none */
    struct throttle failures;
};

/* ---- the transport's thread ---- */

static void on_up(void *arg, uint32_t generation, const struct postbag_link *l)
{
    struct site *s = arg;

    postbag__link_note_up(&s->link, generation, l);
    wake_link(s->ctx, s->route);
}

static void on_lost(
    void *arg, uint32_t generation, int err, int reason, const char *text)
{
    struct site *s = arg;

    postbag__link_note_lost(&s->link, generation, err, reason, text);
    wake_link(s->ctx, s->route);
}

static void on_subscribed(void *arg, uint32_t generation)
{
    struct site *s = arg;

    postbag__link_note_subscribed(&s->link, generation);
    wake_link(s->ctx, s->route);
}

static void on_settled(
    void *arg, uint32_t token, int err, int reason, const char *text)
{
    struct site *s = arg;

    (void)text;
    s->endpoint.is_denied |= postbag__is_denial(reason);
    if (token >= DIRECT_TOKEN)
        endpoint_settled(&s->endpoint, token, err, reason);
    else
        delivery_settled(&s->delivery, token, err, reason);
    wake_link(s->ctx, s->route);
}

static int on_arrived(
    void *arg, uint32_t generation, const struct postbag_frame *f)
{
    struct site *s = arg;

    (void)generation;
    postbag__link_note_arrived(&s->link);
    return intake_accept(&s->endpoint.reader.intake, f);
}

/* ---- the link ---- */

static void observe(void *arg, enum link_phase phase)
{
    struct site *s = arg;
    const struct link *l = &s->link;

    if (phase == LINK_OPENING)
        s->endpoint.window = s->route->options.drop_qos0 ? DIRECT_WINDOW : 1;
    if (phase == LINK_CLOSING)
        s->is_broken = l->lost_generation == l->generation &&
                       !s->endpoint.reader.intake.is_refusing;
    endpoint_observe(&s->endpoint, phase, 1);
    s->published_state = -1;
    if (phase == LINK_OPENED)
        delivery_connected(&s->delivery, l->transport, &l->info);
    if (phase == LINK_CLOSED)
        s->has_hung_up = delivery_disconnected(&s->delivery, s->is_broken,
            l->error_code == POSTBAG_EREFUSED ? l->lost.reason : 0);
    /* We are reconnecting to log in again.  The new login may have other
     * rights, so probe the refused topics without delay. */
    if (phase == LINK_CLOSED && l->is_renewing)
        delivery_probe_now(&s->delivery);
}

/* Runs one step of the link, and logs a failure at a limited rate.  The link's own
 * logging is switched off, because it would log a failed connect every second. */
static void step_link(struct site *s, int64_t now_us)
{
    struct link *l = &s->link;
    uint32_t ends = l->ends;

    s->has_hung_up = 0;
    (void)postbag__link_step(l, now_us);
    s->is_down &= l->state != LINK_UP;
    if (l->ends == ends || s->endpoint.reader.intake.is_refusing)
        return;
    s->is_down = 1;
    l->options.reconnect_cap_ms =
        l->error_code != POSTBAG_EREFUSED || s->has_hung_up
            ? PAUSE_MAX_MS
            : (uint32_t)lesser(
                  INT64_C(2) * l->options.reconnect_cap_ms, REFUSED_PAUSE_MS);
    if (s->has_hung_up)
        postbag__link_ease(l, now_us, 1, "a message was refused");
    if (!throttle_allows(&s->ctx->host, &s->failures, l->error))
        return;
    host_log(&s->ctx->host, POSTBAG_LOG_WARNING, s->log_name, "%s", l->error);
    s->endpoint.subscriptions.is_announced = 0;
}

/* Closes the connection gracefully, over several calls.
 *
 * Closing a socket with unread data resets the connection, and the broker may then
 * miss our last PUBACKs.  So we first send a dummy UNSUBSCRIBE and wait for the
 * UNSUBACK.  Once it arrives, the broker has read our PUBACKs, and we have read the
 * broker's earlier PUBACKs.  If we are still connecting, we wait for the CONNACK
 * first.  The transport's thread may have stored messages even then. */
static int64_t step_close(struct site *s, int64_t now_us)
{
    struct intake *in = &s->endpoint.reader.intake;
    struct link *l = &s->link;

    if (s->close_us == 0) {
        intake_drain(in);
        now_us = host_us(&s->ctx->host);
        s->close_us = now_us + CLOSE_US;
        s->last_request.filter = NULL;
    }
    if (s->must_stop)
        s->close_us = lesser(s->close_us, now_us + CLOSE_AT_STOP_US);
    if (l->state != LINK_WAITING)
        step_link(s, now_us);
    if (l->state == LINK_UP && s->last_request.filter == NULL &&
        (in->has_stored || s->delivery.count > 0)) {
        s->last_request = (struct postbag_subscription){
            .filter = "postbag/none", .unsubscribe = 1};
        postbag__link_update(l, now_us, &s->last_request, 1);
    }
    if (now_us < s->close_us && (l->state == LINK_CONNECTING ||
                                    (l->state == LINK_UP && l->suback_us != 0)))
        return s->close_us;
    l->owes_will &= s->must_stop != 0;
    postbag__link_stop(l);
    s->close_us = 0;
    return now_us;
}

static int64_t serve(struct site *s, int64_t now_us)
{
    const char *topic = s->route->options.state_topic[LOCAL];
    int state = s->ctx->remote.is_up;
    int64_t at_ms = INT64_MAX;

    if (topic != NULL && state != s->published_state &&
        endpoint_send_state(&s->endpoint, topic, state) == POSTBAG_OK)
        s->published_state = state;
    int64_t at_us = endpoint_step(
        &s->endpoint, now_us, s->is_down || s->route->local.has_blocked_topics);
    /* Publish only after the SUBACK.  A broker may disconnect to refuse a
     * subscription or a message.  If a SUBSCRIBE and a PUBLISH were both
     * unanswered, we would not know which one it had refused. */
    if (postbag__link_may_send(&s->link))
        at_ms = delivery_step(
            &s->delivery, atomic_exchange(&s->route->local.has_new_rows, 0));
    at_us = lesser(at_us, reader_step(&s->endpoint.reader));
    at_us = lesser(at_us, postbag__link_deadline(&s->link));
    return at_ms < at_us / 1000 ? at_ms * 1000 : at_us;
}

int64_t site_step(struct site *s)
{
    const struct reader *r = &s->endpoint.reader;
    int64_t now_us = host_us(&s->ctx->host);
    int may_forward = !s->must_stop && host_has_lease(&s->ctx->host);
    int is_full = r->intake.is_refusing && !r->intake.setup.stays_connected;

    if (s->link.state != LINK_OFF &&
        (s->close_us != 0 || !may_forward || is_full || r->has_room))
        return step_close(s, now_us);
    if (!may_forward) {
        host_set_blocked(&s->ctx->host, &s->endpoint.is_blocked, 0);
        s->lease_pause_us =
            lesser(2 * s->lease_pause_us + LEASE_WAIT_US, LEASE_CHECK_US / 2);
        return now_us + s->lease_pause_us;
    }
    if (!is_full || r->has_room)
        postbag__link_start(&s->link, now_us);
    step_link(s, now_us);
    int64_t at_us = serve(s, now_us);
    if (s->link.state == LINK_UP && s->link.is_renewing)
        return step_close(s, now_us);
    return lesser(at_us, now_us + LEASE_CHECK_US);
}

void site_probe_now(struct site *s)
{
    if (s == NULL || !s->route->local.has_blocked_topics)
        return;
    postbag__link_note_renewal(&s->link);
    wake_link(s->ctx, s->route);
}

/* ---- start and stop ---- */

static void run(void *arg)
{
    struct site *s = arg;
    const struct postbag_port *port = s->ctx->host.port;

    while (!s->must_stop || s->link.state != LINK_OFF)
        (void)port->wait(port->ctx, s->route->local.wake, site_step(s));
}

int site_start(struct site **out, struct bridge_context *ctx, struct route *r,
    struct postbag_transport *t, const char *client_id)
{
    static const struct log silent = {0};
    const struct postbag_port *port = ctx->host.port;
    struct site *s = postbag__alloc(sizeof(*s));

    if (s == NULL) {
        t->ops->destroy(t);
        return POSTBAG_ENOMEM;
    }
    *s = (struct site){.ctx = ctx,
        .route = r,
        .events = {.ctx = s,
            .up = on_up,
            .lost = on_lost,
            .settled = on_settled,
            .arrived = on_arrived,
            .subscribed = on_subscribed},
        .delivery = {.ctx = ctx, .route = r, .log_name = s->log_name}};
    (void)snprintf(
        s->log_name, sizeof(s->log_name), "forward %s", r->options.name);
    (void)snprintf(
        s->endpoint.session, sizeof(s->endpoint.session), "%s", client_id);
    postbag__link_init(&s->link, port, &silent, t, &s->events, &link_options);
    s->link.options.will_topic = r->options.state_topic[LOCAL];
    s->link.observe = observe;
    s->link.observer = s;
    int err = endpoint_open(&s->endpoint, ctx, r, s->log_name);
    s->endpoint.subscriptions.filters.link = &s->link;
    if (err == POSTBAG_OK && port->thread_start != NULL)
        err = port->thread_start(
            port->ctx, &s->thread, "postbag-forward", 0, run, s);
    if (err == POSTBAG_OK)
        *out = s;
    else
        site_stop(s);
    return err;
}

void site_stop(struct site *s)
{
    if (s == NULL)
        return;
    s->must_stop = 1;
    wake_link(s->ctx, s->route);
    if (s->thread != NULL)
        s->link.port->thread_join(s->link.port->ctx, s->thread);
    postbag__link_stop(&s->link);
    s->link.transport->ops->destroy(s->link.transport);
    endpoint_close(&s->endpoint);
    delivery_close(&s->delivery);
    postbag__free(s);
}
