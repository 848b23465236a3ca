/* SPDX-License-Identifier: MIT */
#include "sender/retry/poison.h"

#include <stdio.h>

#include "base/config.h"
#include "outbox/held_state.h"

/* For this long, a new connection may still get messages that prove it. */
enum { YOUNG_US = 5 * 1000000 };
/* A broker that hangs up after a refusal does so within this time. */
enum { HANG_UP_US = 2 * 1000000 };
/* So many suspects in a row, and their topic is to blame. */
enum { TOPIC_SUSPECTS = 12 };

static const struct errors {
    const char *suspect, *dead;
} errors_by_end[] = {
    [SUSPICION_HANG_UP] = {HELD_HANG_UP_SUSPECT, HELD_HANG_UP_DEAD},
    [SUSPICION_QUOTA] = {HELD_QUOTA_SUSPECT, HELD_QUOTA_DEAD},
    [SUSPICION_SILENCE] = {HELD_SILENCE_SUSPECT, HELD_SILENCE_DEAD},
};

static const struct errors *errors_of(enum suspicion_end end)
{
    return &errors_by_end[end == SUSPICION_BLAME ? SUSPICION_HANG_UP : end];
}

static void log_set_aside(struct poison *p, int64_t seq, const char *error)
{
    postbag__log(p->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "message %lld is set aside: %s", (long long)seq, error);
}

/* ---- results ---- */

static void update_flow(struct poison *p)
{
    postbag__flow_note_suspicion(
        p->flow, suspicion_isolates(&p->suspicion), p->suspicion.answered);
}

void postbag__poison_link_up(struct poison *p)
{
    postbag__suspicion_link_up(&p->suspicion);
    p->lost_batch = p->lost_probe = 0;
    p->denied_us = 0;
    update_flow(p);
}

void postbag__poison_note_lost(struct poison *p, const struct slot *slot)
{
    postbag__suspicion_lost(&p->suspicion, slot->seq, slot->nth);
    p->lost_batch |= slot->more != 0;
    if (p->lost_probe)
        return;
    p->lost = *slot;
    p->lost_probe =
        !p->flow->is_alone && postbag__probe_is_blocked(p->probe, slot->topic);
}

void postbag__poison_note_answer(
    struct poison *p, const struct slot *slot, const struct settled *result)
{
    postbag__suspicion_forget(&p->suspicion, slot->seq);
    postbag__suspicion_answered(
        &p->suspicion, slot->nth, result->err == POSTBAG_OK);
    update_flow(p);
    if (result->err == POSTBAG_OK) {
        p->hang_ups = 0;
        p->suspects = slot->topic == p->suspect_topic ? 0 : p->suspects;
    } else if (result->reason == REASON_NOT_AUTHORIZED) {
        p->denied = *slot;
        p->denied_us = sender_now_us(p->ctx);
    }
}

/* ---- after a disconnect ---- */

/* NULL if the row is in no lane's look-ahead. */
static struct entry *find_entry(struct cursor *c, int64_t seq, int *lane_out)
{
    for (int i = 0; i < POSTBAG__LANES; i++) {
        struct entry *e = postbag__lane_find(&c->lanes[i], seq);

        *lane_out = i;
        if (e != NULL)
            return e;
    }
    return NULL;
}

/* Shorten the reconnect backoff that the suspect caused; by less with each row
 * that is set aside without a PUBACK between, as the link may be at fault. */
static void ease_link(struct poison *p)
{
    uint32_t aside = p->suspicion.set_aside;

    postbag__link_ease(p->ctx->link, sender_now_us(p->ctx),
        aside > 0 ? aside : 1, "the suspected message was set aside");
}

static int postpone(
    struct poison *p, int64_t seq, const char *error, enum attempts attempts)
{
    return postbag__held_queue_reschedule(
        p->held, seq, NULL, error, attempts, DB_FULL);
}

static int set_aside(struct poison *p, int64_t seq, const char *error)
{
    int lane;
    struct entry *e = find_entry(p->cursor, seq, &lane);
    int err;

    if (e != NULL && e->state == ENTRY_READY)
        err = postbag__held_queue_add(p->held, lane, e, HOLD_RETRY, error);
    else /* already held for another reason */
        err = postpone(p, seq, error, ATTEMPTS_KEEP);
    if (err != POSTBAG_OK)
        return err;
    log_set_aside(p, seq, error);
    ease_link(p);
    return POSTBAG_OK;
}

static int dead_letter(struct poison *p, int64_t seq, enum suspicion_end end)
{
    int err =
        postbag__held_queue_dead_letter(p->held, seq, errors_of(end)->dead, 0);

    if (err == POSTBAG_OK)
        ease_link(p);
    return err;
}

/* Did other messages wait for room beside this row, or for its key? */
static int blocks_others(struct poison *p, int64_t seq)
{
    const struct entry *e;
    int lane;

    if (p->flow->is_blocking || postbag__flow_is_throttled(p->flow))
        return p->flow->is_blocking;
    e = find_entry(p->cursor, seq, &lane);
    return e != NULL && postbag__lane_has_follower(&p->cursor->lanes[lane], e);
}

/* On MQTT 3.1.1, a broker can refuse a topic only by hanging up. */
static void note_suspect(struct poison *p)
{
    p->suspects = p->lost.topic == p->suspect_topic ? p->suspects + 1 : 1;
    p->suspect_topic = p->lost.topic;
    if (p->suspects < TOPIC_SUSPECTS)
        return;
    p->suspects = 0;
    postbag__probe_note_hang_up(p->probe, &p->lost);
}

static int judge(struct poison *p, enum suspicion_end end)
{
    struct suspicion *s = &p->suspicion;
    int64_t seq = s->oldest;
    struct held_info row = {0};
    int err = s->lost == 1 ? postbag__held_info(&p->ctx->dest, seq, &row) : 0;
    const struct disconnect d = {.now_us = sender_now_us(p->ctx),
        .is_suspect = row.is_suspect != 0,
        .has_met_outage = row.has_met_outage != 0,
        .is_outage = p->ctx->link->is_outage,
        .transfer = p->flow->transfer.state,
        .is_slow = p->flow->transfer.packet > p->flow->bulk.bytes,
        .blocks_others = blocks_others(p, seq)};

    if (err < 0)
        return err;
    switch (postbag__suspicion_disconnect(s, end, &d)) {
    case SUSPICION_SET_ASIDE:
        if (end == SUSPICION_HANG_UP && d.now_us >= s->unreliable_until_us)
            note_suspect(p);
        return set_aside(p, seq,
            d.now_us < s->unreliable_until_us ? HELD_OUTAGE_SUSPECT
                                              : errors_of(end)->suspect);
    case SUSPICION_RETRY:
        return postpone(p, seq, NULL, ATTEMPTS_KEEP);
    case SUSPICION_OUTAGE:
        return postpone(p, seq, HELD_OUTAGE_SUSPECT, ATTEMPTS_RESET);
    case SUSPICION_COUNT:
        if (s->is_provisional) /* before an outage would be over */
            ease_link(p);
        if (row.attempts >= SUSPICION_FAILURES - (end == SUSPICION_QUOTA))
            return dead_letter(p, seq, end);
        return postpone(p, seq,
            end == SUSPICION_QUOTA ? HELD_QUOTA_SUSPECT : HELD_OUTAGE_SUSPECT,
            ATTEMPTS_COUNT);
    case SUSPICION_DEAD:
        return dead_letter(p, seq, end);
    case SUSPICION_NONE:
        break;
    }
    return POSTBAG_OK;
}

/* The broker has refused the only message in flight, by DISCONNECT.  Returns 1
 * if that is the topic's fault, 0, or an error.  A suspect is then cleared. */
static int park_lost(struct poison *p)
{
    const struct slot *slot = &p->lost;
    struct entry *e =
        postbag__lane_find(&p->cursor->lanes[slot->lane], slot->seq);
    int is_suspect = slot->is_held && p->flow->is_alone;
    char error[HELD_ERROR_MAX + 1];
    int err = POSTBAG_OK;

    if (p->suspicion.lost != 1 || p->lost_batch ||
        !postbag__probe_is_denial(p->probe, REASON_NOT_AUTHORIZED) ||
        !postbag__probe_note_refusal(
            p->probe, slot, REASON_NOT_AUTHORIZED, !is_suspect))
        return 0;
    postbag__probe_note_hang_up(p->probe, slot);
    postbag__describe_refusal(error, REASON_NOT_AUTHORIZED, "");
    if (is_suspect)
        err = postbag__held_queue_reschedule(p->held, slot->seq,
            &postbag__parked, error, ATTEMPTS_KEEP, DB_NORMAL);
    else if (e != NULL && e->state == ENTRY_READY)
        err =
            postbag__held_queue_add(p->held, slot->lane, e, HOLD_PARKED, error);
    return err == POSTBAG_OK ? 1 : err;
}

/* Did the broker hang up because it refuses a topic?  1, 0 or an error. */
static int is_refusal(struct poison *p, enum suspicion_end end)
{
    const struct link *l = p->ctx->link;
    int says_so =
        end == SUSPICION_BLAME && l->lost.reason == REASON_NOT_AUTHORIZED;

    if ((end != SUSPICION_HANG_UP && !says_so) || l->is_outage ||
        !p->suspicion.is_up)
        return 0;
    if (p->denied_us != 0 && p->denied.more == 0 &&
        sender_now_us(p->ctx) < p->denied_us + HANG_UP_US &&
        postbag__probe_is_waiting(p->probe, &p->denied)) {
        postbag__probe_note_hang_up(p->probe, &p->denied);
        return 1;
    }
    if (p->lost_probe)
        postbag__probe_note_hang_up(p->probe, &p->lost);
    return p->lost_probe || !says_so ? p->lost_probe : park_lost(p);
}

int postbag__poison_disconnect(struct poison *p, enum suspicion_end end)
{
    int refused = is_refusal(p, end);
    int err = judge(p, refused || p->lost_batch ? SUSPICION_NO_ROWS : end);

    if (refused == 1)
        postbag__link_ease(p->ctx->link, sender_now_us(p->ctx), ++p->hang_ups,
            "the broker hung up over a refused message");
    p->lost_probe = 0;
    update_flow(p);
    return refused < 0 ? refused : err;
}

/* ---- before a send ---- */

int postbag__poison_check(struct poison *p, int lane, struct entry *e)
{
    int64_t seq = e->seq;
    int err;

    if (postbag__marks_crashes(&p->cursor->marks, lane, seq) < CRASHES_SUSPECT)
        return ATTEMPT_PROCEED;
    err = postbag__held_queue_add(
        p->held, lane, e, HOLD_RETRY, HELD_CRASH_SUSPECT);
    if (err != POSTBAG_OK)
        return err;
    postbag__flow_note_more(p->flow);
    log_set_aside(p, seq, HELD_CRASH_SUSPECT);
    return ATTEMPT_END_LANE;
}

/* Other messages go first, since only they can prove the connection.  A suspect
 * does not wait for them if they cannot be sent (the held queue or their key is
 * full), or if one of them keeps ending each young connection. */
static int may_try_suspect(struct poison *p, int64_t age_us)
{
    const struct suspicion *disconnects = &p->suspicion;

    if (disconnects->was_acked || p->held->limit.is_reached)
        return 1;
    if (postbag__cursor_has_backlog(p->cursor))
        return age_us >= YOUNG_US && p->flow->window.used == 0;
    return age_us >= YOUNG_US || suspicion_is_overdue(disconnects);
}

static int dead_letter_crasher(struct poison *p, int64_t seq, int deaths)
{
    char error[120];
    int err;

    (void)snprintf(
        error, sizeof(error), HELD_CRASH_DEAD_FORMAT, deaths - CRASHES_SUSPECT);
    err = postbag__held_queue_dead_letter(p->held, seq, error, 0);
    postbag__flow_note_more(p->flow);
    return err == POSTBAG_OK ? ATTEMPT_SETTLED : err;
}

int postbag__poison_check_held(
    struct poison *p, int64_t seq, int64_t now_us, struct evidence *out)
{
    const struct postbag_config *config = p->ctx->config;
    int64_t age_us = now_us - p->ctx->link->up_us;
    const struct crash_marks *marks = &p->cursor->marks;
    struct held_info row;
    int err = postbag__held_info(&p->ctx->dest, seq, &row);

    if (err < 0)
        return err;
    out->is_suspect = row.is_suspect != 0;
    /* marked but not sent: the stored count is one too high */
    out->crashes = marks->marks[MARK_HELD].seq == seq
                       ? postbag__marks_crashes(marks, MARK_HELD, seq)
                       : (int)row.crashes;
    if (out->crashes - CRASHES_SUSPECT >=
        (int)max_attempts_of(config->max_attempts))
        return dead_letter_crasher(p, seq, out->crashes);
    if (out->is_suspect && !may_try_suspect(p, age_us)) {
        suspicion_defer(&p->suspicion);
        return ATTEMPT_SKIPPED;
    }
    /* A crash loop or a failing power supply strikes soon after the start, so a
       crash proves more on a stable connection. */
    if (out->crashes >= CRASHES_SUSPECT &&
        (age_us < (int64_t)config->stable_ms * 1000 ||
            !may_try_suspect(p, age_us)))
        return ATTEMPT_SKIPPED;
    return ATTEMPT_PROCEED;
}

/* A crash counts against a suspect only if the broker has accepted others. */
int postbag__poison_mark(
    struct poison *p, int which, int64_t seq, const struct evidence *against)
{
    struct crash_marks *m = &p->cursor->marks;
    int err;

    if (against->is_suspect)
        suspicion_tried(&p->suspicion);
    if (p->flow->window.used == 0)
        postbag__marks_note_alone(m, which, seq);
    postbag__marks_note_send(m, which, seq, against->crashes,
        against->crashes < CRASHES_SUSPECT || p->suspicion.was_acked);
    if (!postbag__marks_are_unsaved(m))
        return POSTBAG_OK;
    err = postbag__cursor_save(p->cursor, 0, 1);
    return err == POSTBAG_OK ? postbag__held_queue_trim(p->held) : err;
}
