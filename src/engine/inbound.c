/* SPDX-License-Identifier: MIT */
#include "engine/inbound.h"

#include <stdio.h>

#include "base/abi.h"
#include "base/error.h"
#include "base/utf8.h"
#include "inbox/template.h"

/* A message that no consumer wants, unless it is a service's verdict. */
static int drop(struct inbound *in, const struct postbag_frame *f,
    const struct request_rule *rule)
{
    const struct engine_context *ctx = in->ctx;
    char raw[160];
    char text[sizeof(raw)];

    if (rule->is_receipt)
        return POSTBAG_OK;
    if (rule->is_rejection) {
        (void)snprintf(raw, sizeof(raw), "%.*s",
            (int)(f->payload_len < sizeof(raw) ? f->payload_len : sizeof(raw)),
            f->payload_len == 0 ? "" : (const char *)f->payload);
        postbag__printable(text, sizeof(text), raw);
        postbag__printable(raw, sizeof(raw), f->topic);
        postbag__log(ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "the service rejects our message: %s %s", raw, text);
        return POSTBAG_OK;
    }
    if (rule->is_only_filter) /* we had to subscribe to more than we want */
        return postbag__connection_drop(
            in->connection, f, ", which no consumer wants");
    (void)postbag__meter_count(&ctx->shared->meter.commands_unmatched,
        ctx->port->mono_us(ctx->port->ctx));
    return postbag__connection_drop(in->connection, f,
        ", which no consumer wants. That ends by itself after a filter was"
        " narrowed; if it recurs, the session has a filter unknown to us:"
        " change the client id");
}

/* Runs on the transport's thread. */
static int receive(
    void *arg, uint32_t generation, const struct postbag_frame *f)
{
    struct inbound *in = arg;
    struct postbag_transport *t = in->connection->link.transport;
    struct postbag_frame renamed = *f;
    char topic[TEMPLATE_RESULT_SIZE];
    unsigned qos = 1;
    int err;

    if (POSTBAG__TRANSPORT_HAS(t->ops, arrived_qos))
        qos = t->ops->arrived_qos(t);
    if (qos > 0 && postbag__redelivery_is_due(&in->redelivery, generation))
        return postbag__redelivery_note(
            &in->redelivery, generation, f, POSTBAG_ESTATE);
    if (!postbag__consumers_match(in->consumers, f->topic)) {
        const struct request_rule *rule =
            postbag__request_rule(in->consumers->profile, f->topic);

        if (rule->alias == NULL ||
            !postbag__topic_sibling(topic, f->topic, 2, rule->alias) ||
            !postbag__consumers_match(in->consumers, topic))
            return drop(in, f, rule);
        renamed.topic = topic;
        f = &renamed;
    }
    err = postbag__qos0_accept(&in->qos0, in->receiver, generation, f, qos);
    if (qos == 0)
        return err;
    postbag__session_note_command(&in->session, generation, err);
    return postbag__redelivery_note(&in->redelivery, generation, f, err);
}

int postbag__inbound_open(struct inbound *in, const struct engine_context *ctx,
    struct connection *connection, const struct consumers *consumers)
{
    int err;

    in->ctx = ctx;
    in->connection = connection;
    in->consumers = consumers;
    in->redelivery.connection = connection;
    in->session.link = &connection->link;
    in->session.lease = ctx->lease;
    in->session.meter = &ctx->shared->meter;
    in->session.consumers = consumers;
    if (connection->results != NULL) /* it also sends */
        in->session.poll_topics = ctx->config->reply_topics;
    if (connection->link.transport == NULL)
        return POSTBAG_OK;
    err = postbag__qos0_open(
        &in->qos0, ctx->shared, ctx->log, ctx->config->inbox_accept_ms);
    if (err != POSTBAG_OK)
        return postbag__fail(&ctx->db->fault, err, "the port has no gate");
    return POSTBAG_OK;
}

int postbag__inbound_prepare(struct inbound *in, uint32_t max_payload)
{
    const struct postbag_config *config = in->ctx->config;
    struct inbox_config c = {
        .db_path = config->db_path,
        .port = config->port,
        .log = *in->ctx->log,
        .consumers = in->consumers,
        .shared = in->ctx->shared,
        .accept_ms = config->inbox_accept_ms,
        .max_payload = max_payload,
        .reply_topics = config->reply_topics,
        .identity = config->identity,
        .no_identity = config->no_identity,
        .health_topic = config->health_topic,
        .loop_limit = config->inbox_loop_limit,
        .retry_base_ms = config->retry_base_ms,
        .retry_cap_ms = config->retry_cap_ms,
        .max_attempts = config->max_attempts,
        .reply_dead = config->reply_dead,
    };
    struct postbag_fault why;
    int err = postbag__worker_pool_open(&in->workers, &c, &why);

    if (err == POSTBAG_OK) {
        c.wakes = postbag__worker_pool_wakes(in->workers, &c.wake_count);
        err = postbag__receiver_open(&in->receiver, &c, &why);
    }
    if (err != POSTBAG_OK) {
        postbag__log_fault(
            in->ctx->log, POSTBAG_LOG_ERROR, "prepare for commands", &why);
        postbag__worker_pool_close(in->workers);
        in->workers = NULL;
        return err;
    }
    postbag__connection_attach_inbound(in->connection, receive, in);
    return POSTBAG_OK;
}

void postbag__inbound_close(struct inbound *in)
{
    postbag__session_close(&in->session);
    postbag__qos0_close(&in->qos0, in->receiver);
    postbag__receiver_close(in->receiver);
    postbag__worker_pool_close(in->workers);
}

void postbag__inbound_start(struct inbound *in, int64_t now_us)
{
    if (in->receiver != NULL)
        postbag__link_start(&in->connection->link, now_us);
}

void postbag__inbound_poll(struct inbound *in, int64_t now_us)
{
    struct link *l = &in->connection->link;

    if (in->connection->results != NULL) { /* outbound has stepped the link */
        if (in->receiver != NULL)
            postbag__session_step(&in->session, in->connection->change, now_us);
        postbag__redelivery_step(&in->redelivery, now_us);
        return;
    }
    postbag__session_step(&in->session, postbag__link_step(l, now_us), now_us);
    if (l->is_leaving) /* no PUBACK to wait for */
        postbag__link_leave(l, now_us);
}

void postbag__inbound_flush(struct inbound *in, int64_t now_us)
{
    postbag__qos0_step(&in->qos0, in->receiver, now_us);
    if (in->receiver != NULL)
        in->log_us = postbag__receiver_log(in->receiver, now_us);
}

int64_t postbag__inbound_deadline(const struct inbound *in)
{
    int64_t at = postbag__qos0_deadline(&in->qos0);

    if (in->receiver != NULL)
        at = earlier(at, in->log_us);
    if (!in->ctx->lease->is_owner)
        return at;
    at = earlier(at, postbag__link_deadline(&in->connection->link));
    at = earlier(at, postbag__redelivery_deadline(&in->redelivery));
    return earlier(at, postbag__session_deadline(&in->session));
}

void postbag__inbound_report(const struct inbound *in, struct live_facts *facts)
{
    const struct link *l = &in->connection->link;
    const struct session *s = &in->session;
    struct meter *m = &in->ctx->shared->meter;
    struct receiver_counts counts;

    facts->inbound = l->state == LINK_UP && !l->is_subscribed
                         ? "subscribing"
                         : postbag__connection_state(in->connection);
    facts->inbound_error = s->down_us == 0 ? "" : l->error;
    facts->inbound_down_ms = s->down_us / 1000;
    facts->session_expiry_s = s->has_expiry ? s->granted_s : -1;
    if (in->receiver == NULL) {
        facts->inbound = "off";
        return;
    }
    postbag__receiver_counts(in->receiver, &counts);
    set_metric(&m->accepted, counts.accepted);
    set_metric(&m->duplicates, counts.duplicates);
    set_metric(&m->conflicts, counts.conflicts);
    set_metric(&m->nacks, counts.nacks);
    set_metric(&m->commands_blocked.count,
        in->qos0.count + (s->refused_generation != 0));
}
