/* SPDX-License-Identifier: MIT */
#include "engine/connection.h"

#include <assert.h>

#include "base/abi.h"
#include "base/topicfilter.h"
#include "base/utf8.h"

enum {
    NO_MATCHING_SUBSCRIBERS = 0x10,
    FIRST_ERROR = 0x80,
    UNANSWERED_MAX = 3,
    PACKET_HEADROOM = 4 << 20
};

static void wake_engine(const struct connection *c)
{
    c->ctx->port->wake(c->ctx->port->ctx, c->ctx->shared->wake);
}

static int64_t mono_us(const struct connection *c)
{
    return c->ctx->port->mono_us(c->ctx->port->ctx);
}

static void on_up(
    void *arg, uint32_t generation, const struct postbag_link *info)
{
    struct connection *c = arg;

    postbag__link_note_up(&c->link, generation, info);
    wake_engine(c);
}

static void on_lost(
    void *arg, uint32_t generation, int err, int reason, const char *text)
{
    struct connection *c = arg;

    postbag__link_note_lost(&c->link, generation, err, reason, text);
    wake_engine(c);
}

static void on_subscribed(void *arg, uint32_t generation)
{
    struct connection *c = arg;

    postbag__link_note_subscribed(&c->link, generation);
    wake_engine(c);
}

static void on_settled(
    void *arg, uint32_t token, int err, int reason, const char *text)
{
    struct connection *c = arg;
    struct meter *m = &c->ctx->shared->meter;
    struct settled result = {.token = token, .err = err, .reason = reason};

    if (c->results == NULL)
        return;
    if (c->subscriber != NULL && token / SUBSCRIBER_TOKEN == 1) {
        c->subscriber->settled(c->link.observer, token, err, reason);
        return;
    }
    if (err == POSTBAG_OK && reason == NO_MATCHING_SUBSCRIBERS &&
        postbag__meter_count(&m->no_subscribers, mono_us(c)))
        postbag__log(c->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "the broker accepts messages that nobody subscribes to (PUBACK"
            " 0x10), %u so far: they count as delivered%s",
            atomic_load(&m->no_subscribers.count),
            c->listener.deliver == NULL
                ? ""
                : ", but those that need a receipt are kept until it comes");
    if (text != NULL)
        postbag__printable(result.text, sizeof(result.text), text);
    if (postbag__result_queue_post(c->results, &result) != POSTBAG_OK)
        postbag__log(c->ctx->log, POSTBAG_LOG_ERROR, POSTBAG_EPROTO,
            "the transport settled more sends than it accepted");
    wake_engine(c);
}

int postbag__connection_drop(
    struct connection *c, const struct postbag_frame *f, const char *advice)
{
    char topic[80];

    if (postbag__meter_count(&c->ctx->shared->meter.unsolicited, mono_us(c))) {
        postbag__printable(topic, sizeof(topic), f->topic);
        postbag__log(c->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "%s link: dropped an unsolicited message on %s%s",
            c->link.options.name, topic, advice);
    }
    wake_engine(c);
    return POSTBAG_OK;
}

/* Passes an incoming message to the first of these that wants it:
 * - c->listener, which takes the back end's receipts;
 * - c->subscriber, which forwards messages between brokers;
 * - c->receive, which takes commands.
 *
 * A connection that only publishes has no c->receive, but some cloud services send
 * replies on it anyway.  Such a reply is dropped.  It must not be handled as a
 * command, because the commands may come from a different broker. */
static int on_arrived(
    void *arg, uint32_t generation, const struct postbag_frame *f)
{
    struct connection *c = arg;
    const struct listener *l = &c->listener;
    int is_claimed = 0;
    int err = POSTBAG_OK;

    if (l->deliver != NULL &&
        postbag__filter_matches(l->request.filter, f->topic))
        l->deliver(l->arg, f);
    else if (c->subscriber != NULL &&
             c->subscriber->claims(c->link.observer, f))
        is_claimed = 1;
    else if (c->receive != NULL)
        err = c->receive(c->receive_arg, generation, f);
    else
        err = postbag__connection_drop(c, f, "");
    if (err == POSTBAG_OK && c->subscriber != NULL)
        err = c->subscriber->receive(c->link.observer, f, is_claimed);
    if (err != POSTBAG_OK)
        c->refused_generation = generation;
    else
        postbag__link_note_arrived(&c->link);
    return err;
}

/* Returns the Maximum Packet Size that we announce to an MQTT 5 broker.  A limit is
 * needed because the transport buffers a whole packet before we can check its size.
 *
 * The broker silently drops any packet above the limit.  So the limit is well above
 * max_payload.  A command that is somewhat larger than max_payload then still
 * arrives, and is recorded as a dead letter. */
static uint32_t max_packet(uint32_t max_payload)
{
    uint64_t bytes = 2 * (uint64_t)max_payload + PACKET_HEADROOM;

    return bytes > UINT32_MAX ? 0 : (uint32_t)bytes;
}

void postbag__connection_init(struct connection *c,
    const struct engine_context *ctx, const char *name,
    struct postbag_transport *transport, uint32_t max_payload)
{
    const struct postbag_config *config = ctx->config;
    const struct link_options options = {
        .name = name,
        .connect_timeout_ms = config->connect_timeout_ms,
        .reconnect_base_ms = config->reconnect_base_ms,
        .reconnect_cap_ms = config->reconnect_cap_ms,
        .outage_retry_ms = config->outage_retry_ms,
        .stable_ms = config->stable_ms,
        .start_jitter_ms = config->start_jitter_ms,
        .first_server_s = config->first_server_s,
        .ack_timeout_ms = config->ack_timeout_ms,
        .max_packet = max_packet(max_payload),
    };

    c->ctx = ctx;
    c->events = (struct postbag_transport_events){.ctx = c,
        .up = on_up,
        .lost = on_lost,
        .settled = on_settled,
        .arrived = on_arrived,
        .subscribed = on_subscribed};
    postbag__link_init(
        &c->link, ctx->port, ctx->log, transport, &c->events, &options);
}

void postbag__connection_attach_outbound(struct connection *c,
    struct result_queue *results, const char *will_topic,
    const char *will_payload)
{
    c->results = results;
    c->link.options.will_topic = will_topic;
    c->link.options.will_payload = will_payload;
}

void postbag__connection_attach_inbound(
    struct connection *c, connection_receiver *receive, void *arg)
{
    c->receive = receive;
    c->receive_arg = arg;
    c->link.options.session_expiry_s =
        c->ctx->config->clean_session ? 0 : c->ctx->config->session_expiry_s;
    c->link.options.receive_max = RECEIVE_MAX;
}

/* ---- the listener ---- */

void postbag__connection_listen(struct connection *c, const char *filter,
    connection_listener *deliver, void *arg)
{
    /* Subscribe to the receipts with QoS 0.  With QoS 1, receipts would pile up
     * in a persistent session.  A receipt would also have to wait whenever a
     * command that arrived before it cannot be stored. */
    c->listener = (struct listener){.deliver = deliver,
        .arg = arg,
        .request = {.filter = filter, .qos0 = 1}};
}

static void log_refusal(const struct connection *c, const char *why)
{
    postbag__log(c->ctx->log, POSTBAG_LOG_ERROR, POSTBAG_EREFUSED,
        "%s link: the broker refused the subscription to %s: %s",
        c->link.options.name, c->listener.request.filter, why);
}

/* Sends the listener's SUBSCRIBE, which asks for the back end's receipts.
 *
 * Some brokers refuse a topic filter by disconnecting.  If we subscribed after
 * every connect, such a broker would end each connection before we could
 * publish.  So after UNANSWERED_MAX unanswered SUBSCRIBEs in a row, the next
 * connection skips the SUBSCRIBE. */
static void request(struct connection *c, int64_t now_us)
{
    struct listener *l = &c->listener;

    if (l->generation != 0 && l->generation == c->refused_generation)
        l->unanswered = 0; /* we disconnected; the broker is not to blame */
    l->generation = c->link.generation;
    l->is_pending = ++l->unanswered <= UNANSWERED_MAX;
    if (!l->is_pending) {
        l->request.reason = FIRST_ERROR;
        log_refusal(c, "it repeatedly did not answer");
    } else if (POSTBAG__TRANSPORT_HAS(
                   c->link.transport->ops, update_subscriptions)) {
        l->request.reason = POSTBAG_UNANSWERED;
        postbag__link_update(&c->link, now_us, &l->request, 1);
    } else { /* fall back to a plain subscribe, where a refusal disconnects */
        postbag__link_subscribe(&c->link, now_us, &l->request.filter, 1);
        l->request.reason = 0;
    }
}

void postbag__connection_subscribe(struct connection *c, int64_t now_us)
{
    struct listener *l = &c->listener;

    assert(!postbag__in_transaction(c->ctx->db));
    if (c->subscriber != NULL)
        c->subscriber_us = c->subscriber->step(c->link.observer, now_us);
    if (l->deliver == NULL || !postbag__link_may_send(&c->link))
        return;
    if (l->generation != c->link.generation)
        request(c, now_us);
    else if (l->is_pending && l->request.reason >= FIRST_ERROR) {
        log_refusal(c, postbag_reason_text(l->request.reason, 0));
        postbag__link_note_suback(&c->link, l->request.reason, now_us);
    }
    if (postbag__link_may_send(&c->link)) {
        l->is_pending = 0;
        l->unanswered = 0;
    }
}

void postbag__connection_listen_again(struct connection *c)
{
    struct listener *l = &c->listener;
    int is_current =
        c->link.state == LINK_UP && l->generation == c->link.generation;

    /* Test is_pending first: while a SUBSCRIBE is pending, the transport's thread
     * may write request.reason. */
    if (!l->is_pending && (!is_current || l->request.reason >= FIRST_ERROR))
        l->generation = 0;
}

const char *postbag__connection_state(const struct connection *c)
{
    static const char *const names[] = {[LINK_OFF] = "off",
        [LINK_WAITING] = "down",
        [LINK_CONNECTING] = "connecting",
        [LINK_UP] = "up"};

    return names[c->link.state];
}
