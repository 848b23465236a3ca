/* SPDX-License-Identifier: MIT */
/*
 * How the engine's parts are, for other threads (the meter) and other
 * processes (the live state).  Engine thread.
 */
#include "engine/engine.h"

/* Written by one thread at each step, and nothing is ordered by it. */
static void set(atomic_uint *figure, uint32_t value)
{
    atomic_store_explicit(figure, value, memory_order_relaxed);
}

static uint32_t seconds(int64_t us)
{
    return (uint32_t)(us / 1000000);
}

void postbag__engine_note_office(struct engine *e, int64_t now_us)
{
    struct meter *m = &e->shared.meter;

    set(&m->since_s, seconds(now_us));
    if (!e->lease.is_inherited)
        return;
    m->takeovers++;
    set(&m->takeover_s, seconds(now_us));
}

static void meter_link(struct engine *e, int64_t now_us)
{
    const struct link *l = &e->outbound;
    struct meter *m = &e->shared.meter;
    unsigned is_up = l->state == LINK_UP;

    if (m->connected != is_up)
        set(&m->since_s, seconds(now_us));
    set(&m->connected, is_up);
    set(&m->in_flight, postbag__sender_status(&e->sender).in_flight);
    set(&m->connects, l->connects);
    set(&m->lost_network, l->ends - l->refusals - l->timeouts);
    set(&m->lost_refused, l->refusals);
    set(&m->lost_timeout, l->timeouts);
    set(&m->mqtt_version, l->info.mqtt_version);
    set(&m->receive_max, l->info.receive_max);
    set(&m->max_packet, l->info.max_packet);
    set(&m->keepalive_s, l->info.keepalive_s);
}

static void meter_inbox(struct engine *e)
{
    struct meter *m = &e->shared.meter;
    struct receiver_counts counts;

    if (e->receiver == NULL)
        return;
    postbag__receiver_counts(e->receiver, &counts);
    set(&m->accepted, counts.accepted);
    set(&m->duplicates, counts.duplicates);
    set(&m->conflicts, counts.conflicts);
    set(&m->nacks, counts.nacks);
    set(&m->commands_blocked.count,
        e->qos0.count + (e->session.refused_generation != 0));
}

static const char *link_name(const struct link *l)
{
    switch (l->state) {
    case LINK_OFF:
        return "off";
    case LINK_WAITING:
        return "down";
    case LINK_CONNECTING:
        return "connecting";
    case LINK_UP:
        return "up";
    }
    return "?";
}

/* Without its subscriptions a connection brings nothing. */
static const char *inbound_name(const struct link *l)
{
    return l->state == LINK_UP && !l->is_subscribed ? "subscribing"
                                                    : link_name(l);
}

void postbag__engine_report(
    struct engine *e, int64_t now_us, const char *stalled)
{
    const struct link *out = &e->outbound;
    const struct sender_status sender = postbag__sender_status(&e->sender);
    struct live_facts facts = {
        .is_owner = e->lease.is_owner,
        .is_held_full = sender.is_held_full,
        .link = link_name(out),
        .inbound = inbound_name(&e->inbound),
        .error = out->state == LINK_UP ? "" : out->error,
        .inbound_error = e->session.down_us == 0 ? "" : e->inbound.error,
        .inbound_down_ms = e->session.down_us / 1000,
        .session_expiry_s = e->session.has_expiry ? e->session.granted_s : -1,
        .stalled = stalled,
        .link_attempts = out->failures,
        .last_puback_ms = sender.last_puback_ms,
        .put_seq = sender.newest,
        .wal_frames = e->housekeeper.frames,
        .bulk_rate = e->config->bulk_rate,
        .bulk_bytes_rate = e->config->bulk_bytes_rate,
        .pace_all = e->config->pace_all,
        .server = out->state == LINK_UP ? out->info.server + 1 : 0,
        /* also while it is down: they may be the reason */
        .own_certificate_end_s = out->info.own_certificate_end_s,
        .server_certificate_end_s = out->info.server_certificate_end_s,
    };

    meter_link(e, now_us);
    meter_inbox(e);
    if (!e->lease.is_owner)
        return; /* the file is the owner's */
    if (out->state == LINK_WAITING)
        facts.next_try_ms = postbag__link_deadline(out) / 1000;
    postbag__meter_read(&e->shared.meter, &facts.stats);
    postbag__live_step(&e->live, &e->log, now_us, &facts);
}
