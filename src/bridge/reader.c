/* SPDX-License-Identifier: MIT */
#include "bridge/reader.h"

#include "bridge/incoming.h"
#include "bridge/outgoing.h"
#include "bridge/records.h"
#include "bridge/transient.h"

enum { SECOND_US = 1000000, SWEEP_US = 5000000, SWEEP_MAX_US = 600000000 };

static int screen(void *arg, struct arrival *a)
{
    const struct reader *r = arg;
    struct bridge_context *ctx = r->intake.setup.ctx;
    struct route *broker = r->intake.setup.broker;
    unsigned filters = a->may_be_copy || a->frame.retain
                           ? routes_count(&ctx->routes, broker, side_of(broker),
                                 RULE_MATCHES, a->frame.topic)
                           : 1;

    a->origin = replay_classify(
        &peer_of(ctx, broker)->replay, &a->frame, a->hints, filters, a->at_us);
    if (a->may_be_copy &&
        (filters > 1 ||
            subscriptions_overlapped(r->subscriptions, a->frame.topic)))
        return 0;
    return transient_pass(ctx, broker, a);
}

static int store_arrival(void *arg, const struct arrival *a)
{
    const struct intake_setup *s = &((const struct reader *)arg)->intake.setup;

    return s->broker != NULL ? outgoing_store(s->ctx, s->broker, a)
                             : incoming_store(s->ctx, a);
}

int reader_open(
    struct reader *r, const struct subscriptions *s, int stays_connected)
{
    const struct intake_setup setup = {.ctx = s->ctx,
        .log_name = s->log_name,
        .broker = s->broker,
        .screen = screen,
        .sink = store_arrival,
        .sink_arg = r,
        .stays_connected = stays_connected};

    r->subscriptions = s;
    return intake_init(&r->intake, &setup);
}

/*
 * Gets the broker to resend a message that we could not store.  This function
 * checks at intervals whether there is room for the message.  Once there is, it
 * asks for a reconnect, after which the broker resends the message.  Returns when
 * to call again.
 *
 * A reconnect to the remote broker costs traffic.  So the wait before the next
 * reconnect grows each time that we ask for one and still store nothing.
 * Reconnects with other causes, such as an outage or a reload, do not lengthen the
 * wait.
 */
static int64_t step_refusal(struct reader *r, int64_t now_us)
{
    static const int64_t least_us[] = {[LOCAL] = 20000, [REMOTE] = 200000};
    static const int64_t most_us[] = {[LOCAL] = 1000000, [REMOTE] = 30000000};
    const struct intake_setup *s = &r->intake.setup;
    enum side side = side_of(s->broker);
    struct peer *peer = peer_of(s->ctx, s->broker);

    if (!r->intake.is_refusing || r->has_room) {
        peer->is_store_full = 0;
        return INT64_MAX;
    }
    if (!atomic_exchange(&r->is_waiting, 1)) {
        const struct postbag_fault why = intake_refusal(&r->intake);

        peer->is_store_full = why.code == POSTBAG_EFULL;
        if (throttle_allows(&s->ctx->host, &r->refusals, why.text))
            host_log(&s->ctx->host, POSTBAG_LOG_WARNING, s->log_name,
                "leaving messages at the %s broker: %s",
                side == LOCAL ? "local" : "remote", why.text);
        if (r->intake.has_stored || r->pause_us == 0)
            r->pause_us = least_us[side];
        r->room_check_us = now_us + r->pause_us;
        wake_link(s->ctx, s->broker);
    } else if (now_us >= r->room_check_us) {
        if (r->pause_us < SECOND_US)
            r->pause_us = lesser(2 * r->pause_us, SECOND_US);
        r->room_check_us = now_us + lesser(r->pause_us, SECOND_US);
        r->has_room = intake_has_room(&r->intake);
        if (r->has_room) {
            peer->is_store_full = 0;
            r->pause_us =
                lesser(least_us[side] + 2 * r->pause_us, most_us[side]);
            wake_link(s->ctx, s->broker);
        }
    }
    return r->room_check_us;
}

/*
 * Notes that we now know which values `broker` retains (is_read).  `broker` is NULL
 * for the remote broker.  Call this once we have stored the broker's retained
 * values, and the messages that it had queued for our session.
 *
 * Before we forward a retained value, we sometimes need to know what the target
 * broker retains.  While that is unknown, we skip the value and set awaits_target
 * on the source broker.  This function asks those source brokers to send their
 * retained values again.
 */
static void mark_read(struct bridge_context *ctx, struct route *broker)
{
    struct peer *peer = peer_of(ctx, broker);
    /* The remote broker may lack local values after a reconnect, or if the outbox
     * has dropped messages.  Then ask all local brokers for their values. */
    int asks_all =
        broker == NULL &&
        (peer->was_read || SQL_FIND(&ctx->store.db,
                               "SELECT 1 FROM outbox_lost WHERE dest = ?1",
                               SQL_TEXT(ctx->store.options.dest)) != 0);

    peer->is_read = peer->was_read = 1;
    for (struct route *r = ctx->routes.first; broker == NULL && r != NULL;
         r = r->next) {
        if (asks_all || r->local.awaits_target)
            ask_for_replay(ctx, r);
        r->local.awaits_target = 0;
    }
    if (broker != NULL && ctx->remote.awaits_target) {
        ctx->remote.awaits_target = 0;
        ask_for_replay(ctx, NULL);
    }
}

static void sweep(struct reader *r, struct peer *peer, int64_t now_us)
{
    const struct intake_setup *s = &r->intake.setup;
    int has_more = 0;

    if (records_sweep(s->ctx, s->broker, &has_more) == POSTBAG_OK)
        replay_drop_list(&peer->replay);
    else
        has_more = 1;
    r->sweep_pause_us =
        has_more ? lesser(2 * r->sweep_pause_us + SWEEP_US, SWEEP_MAX_US) : 0;
    peer->sweep_us = has_more ? now_us + r->sweep_pause_us : INT64_MAX;
}

/* Detects when the broker has finished sending its retained values after a
 * SUBSCRIBE.  If a value that we have recorded was not among them, the broker no
 * longer has it.  So a little later, this function deletes the records of such
 * values.  Returns when to call again.  The caller holds store_lock. */
static int64_t step_replay(struct reader *r, int64_t now_us)
{
    const struct intake_setup *s = &r->intake.setup;
    struct peer *peer = peer_of(s->ctx, s->broker);
    int64_t end_us = replay_end_us(&peer->replay);
    int64_t stored_us = intake_stored_until_us(&r->intake);

    peer->is_read &= !r->intake.is_refusing;
    if (r->intake.is_refusing || end_us == INT64_MAX)
        return INT64_MAX;
    /* Wait until the broker has finished sending its retained values (end_us), and
     * we have stored every message up to that time.  If only the storing remains,
     * no timer is needed: this function runs again when the queued messages are
     * stored. */
    if (stored_us < end_us)
        return end_us > now_us ? end_us : INT64_MAX;
    if (!atomic_exchange(&r->is_replay_over, 1)) {
        peer->sweep_us = 0;
        wake_link(s->ctx, s->broker);
    }
    if (!peer->is_read)
        mark_read(s->ctx, s->broker);
    /* sweep() deletes our records of the retained values that the broker did
     * not send.  Wait SWEEP_US first, because the broker may only have paused,
     * and may still send those values. */
    peer->sweep_us = greater(peer->sweep_us, end_us + SWEEP_US);
    if (stored_us >= peer->sweep_us)
        sweep(r, peer, now_us);
    return peer->sweep_us > now_us ? peer->sweep_us : INT64_MAX;
}

int64_t reader_step(struct reader *r)
{
    struct bridge_context *ctx = r->intake.setup.ctx;
    int64_t at_us = intake_step(&r->intake);
    int64_t now_us = host_us(&ctx->host);

    store_lock(&ctx->store);
    at_us = lesser(at_us, step_replay(r, now_us));
    store_unlock(&ctx->store);
    return lesser(at_us, step_refusal(r, now_us));
}
