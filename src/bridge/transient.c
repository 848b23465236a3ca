/* SPDX-License-Identifier: MIT */
#include "bridge/transient.h"

#include <stdio.h>

#include "bridge/echo.h"
#include "bridge/frame.h"

static int applies(const struct bridge_context *ctx, const struct route *r,
    enum side from, const char *topic)
{
    return r->options.drop_qos0 &&
           routes_count(&ctx->routes, r, from, RULE_STORES, topic) == 0;
}

/* Returns 1 if the broker queued this message while we were disconnected.  The
 * option drop_qos0 must drop such a message.
 *
 * A broker normally queues nothing for the QoS 0 rules to which drop_qos0 applies.
 * But it does queue the message if the topic also matches a QoS 1 subscription of
 * ours, for example one from another [forward] section. */
static int is_late(const struct peer *source, const struct arrival *a)
{
    return a->qos > 0 && !source->is_read &&
           (a->hints & (POSTBAG_HINT_OLD_ID | POSTBAG_HINT_ANSWERED)) !=
               POSTBAG_HINT_ANSWERED;
}

/* pass_out queues a message for the remote broker, and pass_in for the local one.
 * Both return 1 if the message was queued, 0 if it is our own message that came
 * back, or an error. */
static int pass_out(struct bridge_context *ctx, const struct route *r,
    const struct postbag_frame *f, const struct postbag_frame *renamed)
{
    const struct store *s = &ctx->store;
    char via[VIA_DIGITS + 1];
    const struct postbag_property mark = {VIA, via};

    if (frame_has_mark(f, postbag__db_path(&s->db)) || echo_has_looped(s, r, f))
        return 0;
    (void)snprintf(via, sizeof(via), "%.*s", VIA_DIGITS, s->stream);
    int err = direct_add(
        &ctx->remote.direct, renamed, s->options.is_raw ? NULL : &mark);
    return err == POSTBAG_OK ? 1 : err;
}

static int pass_in(struct bridge_context *ctx, struct route *r,
    const struct postbag_frame *f, const struct postbag_frame *renamed)
{
    char value[MARK_BYTES];
    const struct postbag_property mark = {MARK, value};

    if (store_is_relay_topic(&ctx->store, f->topic) ||
        echo_returns(ctx, f, renamed->topic))
        return 0;
    frame_mark(renamed, postbag__db_path(&ctx->store.db), value);
    int err = direct_add(&r->local.direct, renamed,
        echo_needs_mark(ctx, r, renamed->topic) ? &mark : NULL);
    return err == POSTBAG_OK ? 1 : err;
}

static void pass(struct bridge_context *ctx, struct route *r, enum side from,
    const struct postbag_frame *f, const struct mapping *to)
{
    struct postbag_frame renamed = *f;
    char *topic = mapping_topic(to);
    int is_refetching = from == LOCAL && ctx->remote.is_refetching;
    int result = POSTBAG_ENOMEM;

    renamed.topic = topic;
    if (topic != NULL)
        result = from == LOCAL ? pass_out(ctx, r, f, &renamed)
                               : pass_in(ctx, r, f, &renamed);
    postbag__free(topic);
    if (result == 1) {
        host_count(&ctx->host,
            from == LOCAL ? POSTBAG_PROBLEM_forwarded
                          : POSTBAG_PROBLEM_forwarded_in,
            1);
        wake_link(ctx, from == LOCAL ? NULL : r);
    } else if (result != 0 && (result != POSTBAG_ELINK || is_refetching)) {
        host_count(&ctx->host, POSTBAG_PROBLEM_forward_lost, 1);
        if (throttle_allows(&ctx->host, &r->overflows, ""))
            host_log(&ctx->host, POSTBAG_LOG_WARNING, r->consumer,
                "dropped a message on %.200s: %s (drop_qos0)", f->topic,
                result == POSTBAG_ELINK
                    ? "the relay reconnects after a full inbox"
                    : "the link does not keep up");
    }
}

int transient_pass(
    struct bridge_context *ctx, struct route *broker, const struct arrival *a)
{
    const struct postbag_frame *f = &a->frame;
    enum side from = side_of(broker);
    int is_taken = 0;
    struct mapping to;

    for (struct route *r = ctx->routes.first; r != NULL && !f->retain;
         r = r->next) {
        if ((broker != NULL && r != broker) ||
            !applies(ctx, r, from, f->topic) ||
            routes_map(&ctx->routes, r, from, f->topic, &to) != MATCH_CROSSES)
            continue;
        is_taken = 1;
        if (!is_late(peer_of(ctx, broker), a))
            pass(ctx, r, from, f, &to);
    }
    return !is_taken ||
           routes_count(&ctx->routes, broker, from, RULE_STORES, f->topic) > 0;
}

/* Returns 1 if the option drop_qos0 says that this message is not to be stored.
 *
 * A retained value is normally stored.  It is skipped only while the receiving
 * broker is down, and only if a later SUBSCRIBE can fetch it again from the
 * sending broker.  Two kinds of value cannot be fetched again, and so are
 * always stored:
 * - An empty value, which deletes the topic's retained value.
 * - A value from a broker that does not replay its retained values. */
int transient_skips(struct bridge_context *ctx, struct route *r, enum side from,
    const struct arrival *a)
{
    if (!applies(ctx, r, from, a->frame.topic))
        return 0;
    if (!a->frame.retain)
        return 1;
    if (from == REMOTE && !ctx->remote.replay.was_marked)
        return 0;
    return !peer_of(ctx, from == LOCAL ? NULL : r)->is_up &&
           a->frame.payload_len > 0 && (a->hints & POSTBAG_HINT_NEW_ONLY) == 0;
}
