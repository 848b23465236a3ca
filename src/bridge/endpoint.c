/* SPDX-License-Identifier: MIT */
#include "bridge/endpoint.h"

#include <stdio.h>

#include "bridge/records.h"

enum {
    STABLE_US = 5000000,
    RETRY_US = 1000000,
    BUFFER_FULL_US = 10000,
    POLL_US = 100000
};

int endpoint_open(struct endpoint *e, struct bridge_context *ctx,
    struct route *broker, const char *log_name)
{
    e->subscriptions = (struct subscriptions){.ctx = ctx,
        .broker = broker,
        .log_name = log_name,
        .filters.is_bridge = POSTBAG_TWO_WAY};
    /* The last argument of reader_open says whether to stay connected while
     * incoming messages cannot be stored.  We always stay connected to the remote
     * broker.  We stay connected to a local broker if we may also publish there, or
     * if drop_qos0 is set. */
    return reader_open(&e->reader, &e->subscriptions,
        broker == NULL || broker->options.state_topic[LOCAL] != NULL ||
            broker->options.drop_qos0 ||
            rules_have_source(&broker->options.rules, REMOTE));
}

void endpoint_close(struct endpoint *e)
{
    host_set_blocked(&e->subscriptions.ctx->host, &e->is_blocked, 0);
    intake_destroy(&e->reader.intake);
    subscriptions_free(&e->subscriptions);
}

/* Call this when `broker` has lost our session.  That broker has probably lost its
 * retained values too.  So the values that we had forwarded there are scheduled to
 * be forwarded again. */
static void restore_values(
    struct bridge_context *ctx, const struct route *broker)
{
    for (struct route *r = ctx->routes.first; broker == NULL && r != NULL;
         r = r->next)
        r->local.awaits_target |= records_forget_crossings(ctx, r) != 0;
    if (broker != NULL && rules_have_source(&broker->options.rules, REMOTE) &&
        records_forget_crossings(ctx, NULL) == 1)
        ask_for_replay(ctx, NULL);
}

static int prepare_session(struct endpoint *e, const struct postbag_link *info)
{
    struct subscriptions *s = &e->subscriptions;
    struct store *store = &s->ctx->store;
    char name[sizeof(e->session) + 16];

    if (e->prepared == s->filters.link->generation)
        return POSTBAG_OK;
    (void)snprintf(
        name, sizeof(name), "%s/%lu", e->session, (unsigned long)info->server);
    store_lock(store);
    int result = store_read_stream(store);
    if (result == POSTBAG_OK)
        result = subscriptions_prepare(
            s, s->broker != NULL ? e->session : name, info->session_present);
    if (result == 1)
        restore_values(s->ctx, s->broker);
    if (result >= 0)
        e->prepared = s->filters.link->generation;
    else if (throttle_allows(&s->ctx->host, &e->failures, store->db.fault.text))
        host_log(&s->ctx->host, POSTBAG_LOG_WARNING, s->log_name,
            "cannot subscribe: %s", store->db.fault.text);
    store_unlock(store);
    s->is_announced &= result != 1;
    return result < 0 ? result : POSTBAG_OK;
}

static void opened(struct endpoint *e, struct link *l)
{
    uint32_t *allowed = &l->info.receive_max;

    /* The broker's Receive Maximum limits how many of our messages may be in
     * flight.  Split that limit.  Messages that bypass the database get up to half
     * of it, as e->window.  Stored messages get the rest, as *allowed. */
    if (*allowed > 0 && e->window > 0) {
        e->window = (unsigned)lesser(e->window, (*allowed + 1) / 2);
        *allowed -= *allowed > 1 ? e->window : 0;
    }
    if (!l->info.session_present)
        e->subscribe_us = 0;
    e->has_asked = 0;
    e->opened_us = host_us(&e->subscriptions.ctx->host);
    (void)prepare_session(e, &l->info);
    subscriptions_check_expiry(&e->subscriptions);
}

static void closed(struct endpoint *e, struct link *l, struct peer *peer)
{
    struct subscriptions *s = &e->subscriptions;

    intake_end(&e->reader.intake);
    /* If a SUBSCRIBE is still unanswered, its filters are suspected of causing
     * the disconnect.  The exception is a disconnect that we made ourselves
     * because messages could not be stored. */
    if (s->filters.pending > 0 && !e->reader.intake.is_refusing)
        e->lacks_filters = subscriptions_judge(s, host_us(&s->ctx->host)) > 0;
    s->filters.pending = 0;
    /* A broker reports a lost session only once, in the next CONNACK.  So
     * process the CONNACK even if the connection ended right after it. */
    if (l->up_generation == l->generation)
        (void)prepare_session(e, &l->up_info);
    store_lock(&s->ctx->store);
    replay_reset(
        &peer->replay, e->reader.is_replay_over, e->reader.intake.is_refusing);
    peer->is_read = 0;
    store_unlock(&s->ctx->store);
}

void endpoint_observe(struct endpoint *e, enum link_phase phase, int may_defer)
{
    struct subscriptions *s = &e->subscriptions;
    struct peer *peer = peer_of(s->ctx, s->broker);
    struct link *l = s->filters.link;
    int dropped = direct_set_open(&peer->direct, phase == LINK_OPENED);

    if (peer->is_refetching)
        host_count(&s->ctx->host, POSTBAG_PROBLEM_forward_lost, dropped);
    peer->is_up = phase == LINK_OPENED;
    if (phase == LINK_OPENING) {
        /* If the last connection could not store all incoming messages, delay the
         * SUBSCRIBE.  The broker still has a backlog for our session.  Each
         * SUBSCRIBE would add another copy of the retained values to that
         * backlog. */
        e->subscribe_us = e->reader.intake.is_refusing && s->is_announced
                              ? host_us(&s->ctx->host) + STABLE_US
                              : 0;
        e->prepared = 0;
        intake_begin(&e->reader.intake, l->transport, may_defer);
        e->reader.is_waiting = e->reader.has_room = 0;
    } else if (phase == LINK_OPENED) {
        opened(e, l);
    } else if (phase == LINK_CLOSING) {
        intake_drain(&e->reader.intake);
    } else {
        closed(e, l, peer);
    }
}

static void take_answers(struct endpoint *e, struct peer *peer, int64_t now_us)
{
    struct subscriptions *s = &e->subscriptions;

    e->lacks_filters = subscriptions_judge(s, now_us) > 0;
    store_lock(&s->ctx->store);
    replay_answered(&peer->replay, host_us(&s->ctx->host), s->wanted > 0);
    peer->replay.is_complete &= !e->lacks_filters && s->wanted > 0;
    store_unlock(&s->ctx->store);
    wake_storage(s->ctx, s->broker);
}

static void subscribe(struct endpoint *e, struct peer *peer, int64_t now_us)
{
    struct subscriptions *s = &e->subscriptions;
    struct link *l = s->filters.link;
    int wants_all = atomic_exchange(&peer->must_subscribe, 0) || !e->has_asked;
    int is_fresh = !e->has_asked && !l->info.session_present;
    int replays =
        is_fresh || l->transport->ops->replay_hints(l->transport, 0) == 0;

    store_lock(&s->ctx->store);
    (void)records_prepare(s->ctx, s->broker);
    replay_asked(&peer->replay, host_us(&s->ctx->host));
    peer->replay.has_session = !is_fresh;
    peer->replay.is_complete |= wants_all && replays;
    peer->replay.is_expected = replays || e->lacks_filters ||
                               (!e->has_asked && subscriptions_have_grown(s));
    if (is_fresh)
        records_rule_out_awaited(s->ctx, s->broker);
    e->reader.is_replay_over = 0;
    store_unlock(&s->ctx->store);
    e->has_asked = 1;
    if (wants_all)
        postbag__filters_request_all(&s->filters, now_us);
    else
        postbag__filters_request_refused(&s->filters, now_us);
    if (s->filters.pending == 0 && l->state == LINK_UP)
        take_answers(e, peer, now_us);
}

/* Returns 1 if the SUBSCRIBE should wait until the retained values that we are
 * forwarding have reached this broker.
 *
 * If we subscribed sooner, the broker would answer with its outdated retained
 * values.  We would mistake those for new changes, unless the broker marks them
 * with our Subscription Identifier.  While we wait, new messages still arrive
 * through the session's existing subscriptions.
 *
 * The option drop_qos0 requires us to drop the messages that the broker queued
 * while we were disconnected.  We can distinguish those from new messages only
 * after we have subscribed.  So the SUBSCRIBE never waits if that option applies to
 * a rule that forwards from this broker. */
static int sends_first(struct endpoint *e, const struct peer *peer)
{
    const struct subscriptions *s = &e->subscriptions;

    store_lock(&s->ctx->store);
    int waits = s->filters.link->info.session_present &&
                !peer->replay.was_marked && !subscriptions_have_grown(s) &&
                routes_count(&s->ctx->routes, s->broker, side_of(s->broker),
                    RULE_DROPS, NULL) == 0 &&
                records_are_awaited(s->ctx, s->broker) == 1;
    store_unlock(&s->ctx->store);
    return waits;
}

/* Subscribes when that is due, and returns when to call again.  A new SUBSCRIBE
 * waits until the broker has sent all retained values for the previous one.  The
 * reason is that replay.c counts the values per SUBSCRIBE, and overlapping replays
 * would make its counts wrong. */
static int64_t step_subscriptions(
    struct endpoint *e, struct peer *peer, int64_t now_us)
{
    struct session_filters *filters = &e->subscriptions.filters;
    int64_t at_us = e->subscribe_us;

    if (!postbag__link_may_send(filters->link) || filters->link->suback_us != 0)
        return INT64_MAX;
    if (filters->pending > 0)
        take_answers(e, peer, now_us);
    if (e->reader.intake.is_refusing ||
        (e->has_asked && !e->reader.is_replay_over))
        return INT64_MAX;
    if (e->has_asked && !peer->must_subscribe)
        at_us = filters->retry_us != 0 ? filters->retry_us : INT64_MAX;
    if (now_us < at_us)
        return at_us;
    if (prepare_session(e, &filters->link->info) == POSTBAG_OK) {
        if (!e->has_asked && now_us < e->opened_us + STABLE_US &&
            sends_first(e, peer))
            return e->subscribe_us = now_us + POLL_US;
        subscribe(e, peer, now_us);
        return INT64_MAX;
    }
    e->lacks_filters = 1;
    e->subscribe_us = now_us + RETRY_US;
    return e->subscribe_us;
}

/* Counts and logs a QoS 0 message that the broker refused.  Any thread may call
 * this. */
static void report_refusal(struct endpoint *e, const char *why)
{
    const struct subscriptions *s = &e->subscriptions;

    host_count(&s->ctx->host, POSTBAG_PROBLEM_forward_lost, 1);
    if (postbag__meter_count(&e->refusals, host_us(&s->ctx->host)))
        host_log(&s->ctx->host, POSTBAG_LOG_WARNING, s->log_name,
            "the %s broker refused a message of drop_qos0: %s",
            s->broker != NULL ? "local" : "remote", why);
}

int64_t endpoint_step(struct endpoint *e, int64_t now_us, int is_down)
{
    struct subscriptions *s = &e->subscriptions;
    struct peer *peer = peer_of(s->ctx, s->broker);
    struct link *l = s->filters.link;
    int64_t at_us = step_subscriptions(e, peer, now_us);
    int err = l->state == LINK_UP
                  ? direct_send(&peer->direct, l->transport, e->window)
                  : POSTBAG_OK;

    if (atomic_exchange(&e->is_denied, 0))
        postbag__link_note_denial(l, now_us);
    if (err == POSTBAG_EINVAL)
        report_refusal(e, "it is too large, or otherwise unsupported");
    host_set_blocked(&s->ctx->host, &e->is_blocked,
        is_down || e->lacks_filters || e->reader.intake.is_refusing);
    return err == POSTBAG_OK ? at_us : lesser(at_us, now_us + BUFFER_FULL_US);
}

int endpoint_send_state(struct endpoint *e, const char *topic, int is_up)
{
    const struct subscriptions *s = &e->subscriptions;
    const struct postbag_frame f = {.topic = topic,
        .payload = is_up ? "1" : "0",
        .payload_len = 1,
        .retain = 1};

    return direct_add(&peer_of(s->ctx, s->broker)->direct, &f, NULL);
}

void endpoint_settled(struct endpoint *e, uint32_t token, int err, int reason)
{
    const struct subscriptions *s = &e->subscriptions;

    direct_settled(&peer_of(s->ctx, s->broker)->direct, token);
    e->is_denied |= postbag__is_denial(reason);
    if (err == POSTBAG_EREFUSED && token >= DIRECT_STATE_TOKEN)
        host_log(&s->ctx->host, POSTBAG_LOG_WARNING, s->log_name,
            "the %sstate_topic: %s",
            s->broker != NULL ? "local broker refused "
                              : "remote broker refused remote_",
            postbag_reason_text(reason, 0));
    else if (err == POSTBAG_EREFUSED)
        report_refusal(e, postbag_reason_text(reason, 0));
    wake_link(s->ctx, s->broker);
}
