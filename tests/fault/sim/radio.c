/* SPDX-License-Identifier: MIT */
/* See radio.h. */
#include "radio.h"

#include <stdlib.h>
#include <string.h>

#include "base/lesser.h"

enum { SEGMENT = 1400, TICK_MS = 500, HANDSHAKE_BYTES = 2000 };

int64_t radio_now_ms(const struct radio *r)
{
    return r->bench.w.sim.mono_us / 1000;
}

static void enqueue(void *ctx, const struct fake_sent *s)
{
    struct radio *r = ctx;
    size_t i = r->bench.r.out->count;

    if (r->free_us < r->bench.w.sim.mono_us)
        r->free_us = r->bench.w.sim.mono_us;
    r->packets[i].bytes = (int64_t)postbag__frame_size(s->frame);
    r->packets[i].first_ms = r->free_us / 1000 + r->rtt_ms;
    r->free_us += r->packets[i].bytes * 1000000 / r->rate;
    r->packets[i].last_ms = r->free_us / 1000 + r->rtt_ms + 1;
    if (r->has_nagle && i > r->next) {
        int64_t before_ms = r->packets[i - 1].last_ms;

        if (r->packets[i].last_ms <= before_ms)
            r->packets[i].last_ms = before_ms;
        else if (r->packets[i].last_ms < before_ms + r->rtt_ms)
            r->packets[i].last_ms = before_ms + r->rtt_ms;
    }
    if (strcmp(s->topic, "oversize") == 0)
        r->packets[i].last_ms =
            r->packets[i].first_ms + SEGMENT * 1000 / r->rate;
    r->bench.r.out->is_transferring = r->outage != OUTAGE_BEHIND_PROXY;
}

static void inspect(struct postbag_transport *t, struct postbag_path *out)
{
    const struct radio *r = ((struct fake_transport *)t)->on_send_ctx;

    out->round_trip_ms = (uint32_t)r->rtt_ms;
}

static void follow_coverage(struct radio *r, struct fake_transport *t)
{
    int64_t ms = r->is_down ? r->up_ms : r->down_ms;

    if (r->down_ms == 0)
        r->is_down = 0;
    if (r->down_ms == 0 || radio_now_ms(r) < r->change_ms)
        return;
    r->is_down = !r->is_down;
    r->is_cut |= r->is_down;
    r->change_ms =
        radio_now_ms(r) + rng_between(&r->rng, ms * 3 / 4, ms * 5 / 4);
    if (t->is_up &&
        r->outage == (r->is_down ? OUTAGE_RESET_AT_START : OUTAGE_RESET_AT_END))
        fake_lose(t, POSTBAG_ELINK, 0);
}

/* handshake() and transfer() advance the connection, and return the time of its
 * next event in ms. */
static int64_t handshake(struct radio *r, struct fake_transport *t)
{
    if (r->connects != t->connects) {
        r->connects = t->connects;
        r->connack_ms =
            radio_now_ms(r) + 3 * r->rtt_ms + HANDSHAKE_BYTES * 1000 / r->rate;
        r->is_cut = r->is_down;
        r->next = t->count;
        r->free_us = 0;
        t->taken = (uint64_t)r->acked_bytes;
        t->is_transferring = 0;
    }
    if (radio_now_ms(r) < r->connack_ms)
        return r->connack_ms;
    r->connack_ms = INT64_MAX;
    if (r->is_cut)
        fake_lose(t, POSTBAG_ELINK, 0);
    else
        fake_come_up(t);
    return 0;
}

static int64_t transfer(struct radio *r, struct fake_transport *t)
{
    int64_t now_ms = radio_now_ms(r);
    size_t i = r->next;
    int64_t bytes;

    if (r->is_cut || i == t->count)
        return INT64_MAX;
    bytes = (now_ms - r->packets[i].first_ms) * r->rate / 1000;
    if (bytes > 0)
        t->taken = (uint64_t)(r->acked_bytes + bytes - bytes % SEGMENT);
    if (now_ms < r->packets[i].last_ms)
        return r->packets[i].last_ms;
    if (strcmp(t->sent[i].topic, "oversize") == 0) {
        t->taken += r->buffer_bytes;
        fake_lose(t, POSTBAG_ELINK, 0);
        return 0;
    }
    r->acked_bytes += r->packets[i].bytes;
    t->taken = (uint64_t)r->acked_bytes;
    t->is_transferring &= ++r->next < t->count;
    if (strcmp(t->sent[i].topic, "poison") == 0)
        fake_lose(t, POSTBAG_ELINK, 0);
    else
        fake_settle(t, i, 0);
    return 0;
}

void radio_run(struct radio *r, int64_t ms)
{
    struct relay *relay = &r->bench.r;
    struct fake_transport *t = relay->out;
    int64_t end_ms = radio_now_ms(r) + ms;

    relay_step(relay);
    while (radio_now_ms(r) < end_ms) {
        int64_t now_ms = radio_now_ms(r);
        int64_t at =
            lesser(lesser(end_ms, now_ms + TICK_MS), relay->next_us / 1000 + 1);

        follow_coverage(r, t);
        if (t->is_connecting)
            at = lesser(at, t->is_up ? transfer(r, t) : handshake(r, t));
        if (at > now_ms && !r->bench.w.sim.is_woken) {
            sim_pass_ms(&r->bench.w.sim, at - now_ms);
            continue;
        }
        r->bench.w.sim.is_woken = 0;
        relay_tick(relay);
    }
}

struct radio *radio_new(uint64_t seed)
{
    struct radio *r = calloc(1, sizeof(*r));

    r->rng.state = seed;
    world_make(&r->bench.w);
    relay_init(&r->bench.r, &r->bench.w);
    r->bench.r.options.connect_timeout_ms = 120000;
    r->bench.r.out->auto_up = 0;
    r->bench.r.out->on_send = enqueue;
    r->bench.r.out->on_send_ctx = r;
    r->ops = *r->bench.r.out->base.ops;
    r->ops.inspect = inspect;
    r->bench.r.out->base.ops = &r->ops;
    return r;
}

void radio_start(struct radio *r)
{
    r->change_ms = radio_now_ms(r) + r->up_ms;
    relay_open(&r->bench.r);
    while (r->bench.r.link->state != LINK_UP)
        radio_run(r, TICK_MS);
}

void radio_free(struct radio *r)
{
    relay_close(&r->bench.r);
    world_remove(&r->bench.w);
    free(r);
}
