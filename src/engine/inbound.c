/* SPDX-License-Identifier: MIT */
#include "engine/inbound.h"

void postbag__inbound_init(struct inbound *in, const struct engine_context *ctx,
    struct connection *connection, const struct consumers *consumers)
{
    in->ctx = ctx;
    in->connection = connection;
    in->consumers = consumers;
    in->redelivery.connection = connection;
    in->session.link = &connection->link;
    in->session.lease = ctx->lease;
    in->session.meter = &ctx->shared->meter;
    in->session.consumers = consumers;
    in->run = (struct inbox_run){.lease = ctx->lease,
        .consumers = consumers,
        .identity = ctx->config->identity,
        .retry_us = INT64_MAX};
    in->polling.link = &connection->link;
    in->polling.lease = ctx->lease;
    in->polling.consumers = consumers;
    if (connection->results != NULL) /* the connection also publishes */
        in->polling.topics = ctx->config->reply_topics;
}

void postbag__inbound_close(struct inbound *in)
{
    if (in->receiver != NULL)
        in->ops->close(in);
    if (in->ops != NULL)
        in->ops->close_replies(&in->replies);
}

void postbag__inbound_start(struct inbound *in, int64_t now_us)
{
    if (in->receiver != NULL)
        postbag__link_start(&in->connection->link, now_us);
}

void postbag__inbound_poll(struct inbound *in, int64_t now_us)
{
    struct link *l = &in->connection->link;
    /* If the connection also publishes, outbound.c has already called
     * postbag__link_step for it. */
    int is_shared = in->connection->results != NULL;
    enum link_change change =
        is_shared ? in->connection->change : postbag__link_step(l, now_us);

    if (in->receiver != NULL)
        in->ops->step(in, change, now_us);
    /* If the connection only receives, complete a planned disconnect at once.  Such
     * a connection has no PUBACKs to wait for. */
    if (!is_shared && l->is_leaving)
        postbag__link_leave(l, now_us);
}

void postbag__inbound_flush(struct inbound *in, int64_t now_us)
{
    if (in->receiver != NULL)
        in->ops->flush(in, now_us);
}

int postbag__inbound_queue_replies(
    struct inbound *in, int64_t now_us, int did_change)
{
    if (in->ops == NULL || !in->ctx->lease->is_owner)
        return 0;
    return in->ops->queue_replies(in, now_us, did_change);
}

int64_t postbag__inbound_deadline(const struct inbound *in)
{
    int64_t at = in->receiver == NULL ? INT64_MAX : in->ops->deadline(in);

    if (!in->ctx->lease->is_owner)
        return at;
    if (in->ops != NULL)
        at = earlier(at, earlier(in->replies.next_us, in->actions.next_us));
    return earlier(at, postbag__link_deadline(&in->connection->link));
}

void postbag__inbound_report(
    const struct inbound *in, struct state_facts *facts)
{
    if (in->receiver != NULL) {
        in->ops->report(in, facts);
        return;
    }
    facts->inbound = "off";
    facts->inbound_error = "";
    facts->inbound_down_ms = 0;
    facts->session_expiry_s = -1;
}
