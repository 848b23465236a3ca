/* SPDX-License-Identifier: MIT */
/* See live_values.h. */
#include "engine/live_values.h"

#include <assert.h>

#include "base/abi.h"
#include "base/hash.h"
#include "base/lesser.h"
#include "mqtt/profile.h"
#include "outbox/message.h"

enum {
    /* The most bytes of values that an alarm may find ahead of it. */
    FLIGHT_BYTES = 4096,
    /* A value often needs a TCP segment and a TLS record of its own. */
    HEADER_BYTES = 48,
    STALE_US = 2 * 1000000,
    POLL_US = 10 * 1000,
    CATCH_UP_GAP_US = 500 * 1000,
    FULL_MS = 1000,
    /* Firmware that has sent a value within this time will soon send another. */
    ACTIVE_US = 5 * 60 * 1000000,
    LOG_US = 10 * 60 * 1000000
};

void postbag__live_values_init(struct live_values *v, struct sender *sender)
{
    *v = (struct live_values){.sender = sender,
        .refusal = POSTBAG_ELINK,
        .retained_refusal = POSTBAG_ELINK,
        .due_us = INT64_MAX};
}

static void count_drop(struct live_values *v)
{
    const struct sender_context *ctx = &v->sender->ctx;

    (void)postbag__meter_count(
        &ctx->shared->meter.live_dropped, sender_now_us(ctx));
}

/* ---- taking a value ---- */

static int check_message(
    const struct live_values *v, const struct postbag_message *m)
{
    int err = postbag__message_check(m, NULL);

    if (err != POSTBAG_OK)
        return err;
    if (m->id || m->key || m->key_version || m->type || m->headers || m->dest ||
        m->coalesce || m->ttl_ms || m->priority)
        return POSTBAG_EINVAL;
    if (m->payload_len > POSTBAG_LIVE_MAX)
        return POSTBAG_ETOOBIG;
    return postbag__profile_check(v->sender->ctx.profile,
        &(struct profile_subject){.topic = m->topic, .retain = m->retain},
        NULL);
}

static int check_transport(struct live_values *v)
{
    const struct link *l = v->sender->ctx.link;

    if (l->transport != NULL &&
        POSTBAG__TRANSPORT_HAS(l->transport->ops, send_qos0))
        return POSTBAG_OK;
    if (!atomic_exchange(&v->has_logged_no_qos0, 1))
        postbag__log(l->log, POSTBAG_LOG_ERROR, POSTBAG_ESTATE,
            "live values need a transport with the operation send_qos0");
    return POSTBAG_ESTATE;
}

/* EFULL tells firmware to wait a moment and call again.  In a pause, only a replacement
 * makes room, and it does so at once.  So if the queue stays full, the error becomes
 * EAGAIN, or such firmware would block until the pause ends. */
static int enqueue(
    struct live_values *v, const struct postbag_frame *frame, int64_t now_us)
{
    int err = postbag__value_queue_add(&v->queue, frame, now_us);
    uint32_t now_ms = (uint32_t)(now_us / 1000) | 1;
    uint32_t since_ms = 0;

    if (err != POSTBAG_EFULL || v->refusal != POSTBAG_EAGAIN)
        v->full_since_ms = 0;
    else if (!atomic_compare_exchange_strong(
                 &v->full_since_ms, &since_ms, now_ms) &&
             (int32_t)(now_ms - since_ms) >= FULL_MS)
        return POSTBAG_EAGAIN;
    return err;
}

int postbag__live_values_add(
    struct live_values *v, const struct postbag_message *from)
{
    const struct sender_context *ctx = &v->sender->ctx;
    struct postbag_message m;
    int err = postbag__adopt(&m, sizeof(m), from);

    if (err == POSTBAG_OK)
        err = check_message(v, &m);
    if (err == POSTBAG_OK)
        err = check_transport(v);
    if (err != POSTBAG_OK)
        return err;
    const struct postbag_frame frame = {.topic = m.topic,
        .payload = m.payload,
        .payload_len = m.payload_len,
        .content_type = m.content_type,
        .retain = m.retain != 0,
        .is_text = m.is_text != 0};

    err = frame.retain ? v->retained_refusal : v->refusal;
    if (err == POSTBAG_OK)
        err = enqueue(v, &frame, sender_now_us(ctx));
    if (err == POSTBAG_OK)
        ctx->port->wake(ctx->port->ctx, ctx->shared->wake);
    else
        count_drop(v);
    return err;
}

/* ---- the bytes in flight ---- */

/* Forgets the values that were ahead of an answered message. */
static void follow_pubacks(struct live_values *v)
{
    const struct flow *f = &v->sender->flow;

    if (f->answered >= v->ahead.nth) {
        assert(v->ahead.bytes <= v->in_flight);
        v->in_flight -= v->ahead.bytes;
        v->ahead.bytes = 0;
    }
    /* The values now in flight are all ahead of the next stored message. */
    if (v->ahead.bytes == 0 || v->ahead.nth > f->window.sends) {
        v->ahead.bytes = v->in_flight;
        v->ahead.nth = f->window.sends + 1;
    }
}

static int has_room(struct live_values *v, uint32_t bytes, int64_t now_us)
{
    const struct flow *f = &v->sender->flow;
    int64_t limit = FLIGHT_BYTES;
    uint64_t taken = 0;

    /* Leave a backlog at least half of the link. */
    if (f->is_blocking && f->window.used > 0)
        limit = lesser(limit, (int64_t)f->window.packets);
    if (v->in_flight == 0 || v->in_flight + bytes <= limit)
        return 1;
    /* A transport needs a moment to pass a send on to its socket. */
    if (now_us < v->sent_us + v->gap_us ||
        postbag__transfer_is_pending(f->ctx->link, &taken))
        return 0;
    v->in_flight = v->ahead.bytes = 0;
    return 1;
}

/* ---- sending ---- */

static void drop_first(struct live_values *v)
{
    postbag__value_queue_remove(&v->queue);
    count_drop(v);
}

/* Sends the oldest value, or drops it if it can never be sent.  Returns 0 if it must
 * wait. */
static int send_first(
    struct live_values *v, const struct postbag_frame *frame, int64_t now_us)
{
    struct flow *f = &v->sender->flow;
    const struct link *l = f->ctx->link;
    uint32_t packet = (uint32_t)postbag__frame_size(frame);
    uint32_t hash = hash_short(frame->topic);
    int err = POSTBAG_EINVAL;

    assert(!postbag__in_transaction(f->ctx->db));
    if (now_us < v->next_us || !postbag__flow_admits_value(f, now_us) ||
        !has_room(v, packet + HEADER_BYTES, now_us))
        return 0;
    v->sent_topics[hash % ECHO_SLOTS] = hash;
    if (l->info.max_packet == 0 || packet <= l->info.max_packet)
        err = l->transport->ops->send_qos0(l->transport, frame);
    if (err == POSTBAG_EINVAL) {
        if (postbag__log_allow(&v->rejections, now_us, LOG_US))
            postbag__log(l->log, POSTBAG_LOG_WARNING, err,
                "dropped a live value on %.120s: it is too large for the"
                " broker, MQTT cannot carry it, or the broker takes no RETAIN",
                frame->topic);
        drop_first(v);
        return 1;
    }
    if (err != POSTBAG_OK)
        return 0;
    v->in_flight += packet + HEADER_BYTES;
    v->sent_us = now_us;
    v->next_us = postbag__flow_sent_value(f, packet, now_us);
    postbag__value_pause_note(
        &v->pause, l, frame->topic, now_us, f->values_doubt_us);
    postbag__value_queue_remove(&v->queue);
    return 1;
}

/* Returns the error that every value gets, or OK. */
static int refusal_now(const struct live_values *v)
{
    const struct sender *s = v->sender;

    if (s->ctx.lease->is_standby)
        return POSTBAG_EFENCED;
    if (!postbag__link_stays_up(s->ctx.link))
        return POSTBAG_ELINK;
    return s->pauses.may_be_paused ? POSTBAG_EAGAIN : POSTBAG_OK;
}

/* Returns why the queued values must wait, as the error for a value without `retain`,
 * or OK.  A stop ends a pause once a hang-up can cut off no stored message. */
static int reason_to_wait(
    const struct live_values *v, int64_t now_us, int is_stopping)
{
    if (!postbag__link_may_send(v->sender->ctx.link))
        return POSTBAG_ELINK;
    if (now_us >= v->pause.end_us ||
        (is_stopping && v->sender->flow.window.used == 0))
        return POSTBAG_OK;
    return POSTBAG_EAGAIN;
}

/* Returns the earliest time for `value` after a repeated pause.  The burst that ended
 * the last pause may have exceeded the broker's rate, and each longer pause would end
 * in a larger one.  So the values leave at twice the pace at which they were added. */
static int64_t catch_up_us(
    const struct live_values *v, const struct queued_value *value)
{
    return v->sent_us +
           lesser((value->added_us - v->sent_added_us) / 2, CATCH_UP_GAP_US);
}

static void send_queued(struct live_values *v, int64_t now_us)
{
    const struct queued_value *first;

    while ((first = postbag__value_queue_first(&v->queue)) != NULL) {
        int64_t added_us = first->added_us;
        /* A retained value is a state, which stays true until the next one. */
        int64_t stale_us =
            first->frame.retain ? INT64_MAX : added_us + STALE_US;

        if (now_us > stale_us) {
            drop_first(v);
        } else if (v->is_catching_up && now_us < catch_up_us(v, first)) {
            v->due_us = catch_up_us(v, first);
            return;
        } else if (send_first(v, &first->frame, now_us)) {
            v->sent_added_us = added_us;
        } else {
            int64_t gap_us =
                now_us < v->sent_us + POLL_US ? v->gap_us : POLL_US;

            v->due_us = greater(now_us + gap_us, lesser(v->next_us, stale_us));
            return;
        }
    }
    v->is_catching_up = 0;
}

void postbag__live_values_step(struct live_values *v, int is_stopping)
{
    /* Read the clock again, because the step may have waited for the disk. */
    int64_t now_us = sender_now_us(&v->sender->ctx);
    int refusal = refusal_now(v);

    v->due_us = now_us < v->pause.end_us ? v->pause.end_us : INT64_MAX;
    if (refusal != POSTBAG_OK) {
        postbag__live_values_refuse(v, refusal);
        return;
    }
    int reason = reason_to_wait(v, now_us, is_stopping);

    v->refusal = is_stopping ? POSTBAG_ELINK : reason;
    v->retained_refusal = is_stopping ? POSTBAG_ELINK : POSTBAG_OK;
    v->is_catching_up |= postbag__value_pause_is_repeat(&v->pause, now_us);
    v->is_catching_up &= !is_stopping;
    if (reason != POSTBAG_OK) {
        for (unsigned n = postbag__value_queue_replace(&v->queue); n > 0; n--)
            count_drop(v);
        return;
    }
    follow_pubacks(v);
    send_queued(v, now_us);
    follow_pubacks(v);
}

int postbag__live_values_are_leaving(const struct live_values *v)
{
    struct link *l = v->sender->ctx.link;
    int64_t now_us = sender_now_us(&v->sender->ctx);
    int64_t age_us = v->in_flight == 0 ? INT64_MAX : now_us - v->sent_us;
    uint64_t taken = 0;

    if ((v->queue.bytes == 0 && age_us > STALE_US) ||
        !postbag__link_is_alive(l, now_us))
        return 0;
    return v->queue.bytes > 0 || age_us < POLL_US ||
           postbag__transfer_is_pending(l, &taken);
}

void postbag__live_values_note_command(struct live_values *v, const char *topic)
{
    uint32_t hash = hash_short(topic);

    if (v->sent_topics[hash % ECHO_SLOTS] == hash &&
        !atomic_exchange(&v->has_logged_echo, 1))
        postbag__log(v->sender->ctx.log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "live values on %.120s come back as commands, and each is written"
            " to flash: narrow the consumer's filter",
            topic);
}

/* ---- the connection ---- */

void postbag__live_values_link_up(struct live_values *v, int64_t now_us)
{
    struct link *l = v->sender->ctx.link;

    /* A LAN empties the socket long before POLL_US, so look four times in each round
     * trip.  Take that time now, before delayed TCP acknowledgements inflate it. */
    postbag__link_inspect(l, now_us);
    v->gap_us = l->path.round_trip_ms == 0
                    ? POLL_US
                    : lesser(l->path.round_trip_ms * INT64_C(250), POLL_US);
    v->in_flight = v->ahead.bytes = 0;
    v->is_up = 1;
    postbag__value_pause_link_up(&v->pause, l, now_us);
}

int postbag__live_values_link_down(
    struct live_values *v, int64_t now_us, enum suspicion_end end)
{
    struct link *l = v->sender->ctx.link;
    struct retry *r = &v->sender->retry;
    /* If the transport has reported no loss, we ended the connection ourselves. */
    int is_hang_up = end != SUSPICION_NO_ROWS && end != SUSPICION_SILENCE &&
                     l->lost_generation == l->generation && !l->is_outage;
    int was_up = v->is_up;

    v->is_up = 0;
    postbag__live_values_refuse(v, POSTBAG_ELINK);
    if (!is_hang_up || postbag__retry_expects_hang_up(r, end))
        return 0;
    int is_in_doubt = now_us < v->sender->flow.values_doubt_us;
    /* Values cannot wait, so resets between them must not add up to a long backoff. */
    int is_reset_between_values =
        was_up && l->error_code != POSTBAG_EREFUSED && v->sent_us != 0 &&
        now_us - v->sent_us < ACTIVE_US &&
        postbag__value_pause_has_lasted(&v->pause, l, now_us);

    if (is_in_doubt)
        postbag__value_pause_hang_up(
            &v->pause, l, postbag__retry_oldest_lost(r), now_us);
    else
        postbag__value_pause_acquit(&v->pause);
    if (end != SUSPICION_QUOTA && (is_in_doubt || is_reset_between_values))
        postbag__link_ease(l, now_us, 1, "the backoff starts again");
    return is_in_doubt;
}

void postbag__live_values_refuse(struct live_values *v, int refusal)
{
    assert(refusal != POSTBAG_OK);
    v->refusal = v->retained_refusal = refusal;
    while (postbag__value_queue_first(&v->queue) != NULL)
        drop_first(v);
}
