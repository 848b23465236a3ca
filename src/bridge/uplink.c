/* SPDX-License-Identifier: MIT */
#include "bridge/uplink.h"

#include <stdio.h>

#include "base/hash.h"
#include "engine/postbag.h"

_Static_assert((int)DIRECT_TOKEN == (int)SUBSCRIBER_TOKEN, "tokens");

/* Returns what the current forwarding rules require of the remote connection.  Also
 * copies the remote state topic to `state_topic`, unless that is NULL.  That buffer
 * must be as large as u->state_topic. */
static struct uplink_needs read_needs(const struct uplink *u, char *state_topic)
{
    struct uplink_needs n = {0};

    lock_take(&u->ctx->routes.lock);
    for (const struct route *r = u->ctx->routes.first; r != NULL; r = r->next) {
        const struct route_options *o = &r->options;

        for (const struct rule *rule = o->rules.list;
             rule < o->rules.list + o->rules.count; rule++) {
            int is_transient = o->drop_qos0 && rule->is_qos0;

            n.has_transient |= is_transient && rule->is_source[LOCAL];
            n.has_way_in |= rule->is_source[REMOTE];
            n.has_session |= n.has_way_in || o->keeps_session;
            if (rule->is_source[REMOTE])
                n.digest += hash_text(
                    HASH_START + (unsigned)is_transient, rule->filter[REMOTE]);
        }
        if (o->state_topic[REMOTE] != NULL)
            n.digest += hash_text(0, o->state_topic[REMOTE]);
        if (o->state_topic[REMOTE] != NULL && state_topic != NULL)
            (void)snprintf(state_topic, sizeof(u->state_topic), "%s",
                o->state_topic[REMOTE]);
    }
    lock_give(&u->ctx->routes.lock);
    n.is_active = u->has_store;
    n.digest += (unsigned)(n.has_transient + 2 * n.has_session);
    return n;
}

static void set_options(struct uplink *u, struct link_options *o)
{
    uint64_t digest = u->current.digest;

    if (o->will_topic == u->state_topic)
        o->will_topic = NULL;
    u->state_topic[0] = '\0';
    u->current = read_needs(u, u->state_topic);
    u->endpoint.subscriptions.is_announced &= digest == u->current.digest;
    u->endpoint.window =
        u->current.has_transient ? DIRECT_WINDOW : u->state_topic[0] != '\0';
    if (u->state_topic[0] != '\0') {
        o->will_topic = u->state_topic;
        o->will_payload = "0";
    }
    /* If the link subscribes only for forwarding, let the relay publish without
     * waiting for the SUBACKs.  Those can be slow, because the broker may first
     * send the session's backlog and the retained messages.  Waiting would
     * therefore delay urgent messages. */
    u->engine->out.link.sends_early = u->engine->out.receive == NULL &&
                                      u->engine->out.listener.deliver == NULL;
    /* If this connection also receives commands, keep the session options that
     * were set for them. */
    if (u->engine->out.receive != NULL)
        return;
    o->session_expiry_s =
        u->current.has_session ? u->engine->ctx.config->session_expiry_s : 0;
    o->receive_max = u->current.has_session ? RECEIVE_MAX : 0;
}

static void observe(void *arg, enum link_phase phase)
{
    struct uplink *u = arg;
    struct bridge_context *ctx = u->ctx;
    struct connection *c = &u->engine->out;

    if (phase == LINK_OPENING)
        set_options(u, &c->link.options);
    /* This connection was opened when no rule needed a broker session, but a reload
     * has since added such a rule.  u->endpoint would now record a session in the
     * database, although the broker may not keep one.  To prevent that, set
     * `prepared`, which says that the session is already recorded. */
    else if (!u->current.has_session && read_needs(u, NULL).has_session)
        u->endpoint.prepared = c->link.generation;
    /* Defer PUBACKs only if the connection receives no commands, because a command
     * must be acknowledged at once. */
    if (u->current.is_active)
        endpoint_observe(
            &u->endpoint, phase, u->current.has_way_in && c->receive == NULL);
    if (phase == LINK_OPENED && u->state_topic[0] != '\0')
        (void)endpoint_send_state(&u->endpoint, u->state_topic, 1);
    /* The link logs "inbound link: subscribed" for a SUBACK, unless is_subscribed
     * is already set.  That line is about commands.  So suppress it if this
     * connection subscribes only for forwarding. */
    c->link.is_subscribed |= u->current.has_session && c->receive == NULL;
    ctx->remote.is_up = phase == LINK_OPENED;
    ctx->remote.is_refetching &= phase != LINK_OPENED;
    lock_take(&ctx->routes.lock);
    for (struct route *r = ctx->routes.first; r != NULL; r = r->next)
        wake_link(ctx, r);
    lock_give(&ctx->routes.lock);
}

static int claims(void *arg, const struct postbag_frame *f)
{
    const struct uplink *u = arg;

    lock_take(&u->ctx->routes.lock);
    unsigned count =
        routes_count(&u->ctx->routes, NULL, REMOTE, RULE_MATCHES, f->topic);
    lock_give(&u->ctx->routes.lock);
    return u->current.has_way_in && count > 0;
}

static int receive(void *arg, const struct postbag_frame *f, int is_claimed)
{
    struct intake *in = &((struct uplink *)arg)->endpoint.reader.intake;

    return is_claimed || (in->defers_pubacks && in->transport->ops->arrived_qos(
                                                    in->transport) == 1)
               ? intake_accept(in, f)
               : POSTBAG_OK;
}

static void settled(void *arg, uint32_t token, int err, int reason)
{
    endpoint_settled(&((struct uplink *)arg)->endpoint, token, err, reason);
}

static int64_t step(void *arg, int64_t now_us)
{
    struct uplink *u = arg;
    struct link *l = &u->engine->out.link;
    const struct reader *r = &u->endpoint.reader;
    int is_up = l->state == LINK_UP && !l->is_leaving;

    /* is_refetching means that we are reconnecting on purpose, to make the broker
     * resend messages that we could not store.  l->ends counts failed and lost
     * connections.  If that count has changed, the reconnect has become an ordinary
     * outage, so clear the flag. */
    if (l->ends != u->refetch_ends)
        u->ctx->remote.is_refetching = 0;
    if ((atomic_exchange(&u->may_differ, 0) ||
            u->engine->out.change == LINK_CAME_UP) &&
        l->state != LINK_WAITING &&
        read_needs(u, NULL).digest != u->current.digest) {
        postbag__link_note_renewal(l);
        return now_us;
    }
    if (is_up && r->has_room && r->intake.is_refusing) {
        u->ctx->remote.is_refetching = 1;
        u->refetch_ends = l->ends;
        postbag__link_note_renewal(l);
        return now_us;
    }
    return u->current.is_active ? endpoint_step(&u->endpoint, now_us, 0)
                                : INT64_MAX;
}

void uplink_attach(struct uplink *u, struct postbag *engine)
{
    static const struct subscriber subscriber = {
        claims, receive, settled, step};
    struct connection *c = &engine->engine.out;

    u->engine = &engine->engine;
    u->endpoint.subscriptions.filters.link = &c->link;
    (void)snprintf(u->endpoint.session, sizeof(u->endpoint.session), "%s",
        engine->config.dest);
    c->subscriber = &subscriber;
    c->link.observe = observe;
    c->link.observer = u;
}

void uplink_follow_routes(struct uplink *u)
{
    u->may_differ = 1;
    host_wake(&u->ctx->host);
}
