/* SPDX-License-Identifier: MIT */
/* See quarantine.h. */
#include "sender/quarantine.h"

#include <stdio.h>

#include "base/config.h"
#include "db/db.h"

/* For this long, a new connection may still get messages that prove it. */
enum { YOUNG_US = 5 * 1000000 };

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

static void log_set_aside(
    const struct quarantine *q, int64_t seq, const char *error)
{
    postbag__log(q->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "message %lld is set aside: %s", (long long)seq, error);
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
static void ease_link(const struct quarantine *q)
{
    uint32_t aside = q->poison->disconnects.set_aside;

    postbag__link_ease(q->ctx->link, sender_now_us(q->ctx),
        aside > 0 ? aside : 1, "the suspected message was set aside");
}

static int set_aside(const struct quarantine *q, int64_t seq, const char *error)
{
    int lane;
    struct entry *e = find_entry(q->cursor, seq, &lane);
    int err;

    if (e != NULL && e->state == ENTRY_READY)
        err = postbag__held_queue_add_retry(q->held, lane, e, error);
    else /* already held for another reason */
        err = postbag__held_queue_postpone(
            q->held, seq, DB_FULL, error, postbag__held_postpone);
    if (err != POSTBAG_OK)
        return err;
    log_set_aside(q, seq, error);
    ease_link(q);
    return POSTBAG_OK;
}

/* Count an attempt against a suspect; beyond `allowed` it is dead. */
static int count_attempt(const struct quarantine *q, int64_t seq,
    enum suspicion_end end, int allowed)
{
    struct row row;
    int attempts;
    int err = postbag__held_fetch(
        &q->ctx->dest, seq, &q->ctx->arena, &row, &attempts);

    if (err != 1)
        return err; /* 0: an operator removed it */
    if (attempts < allowed)
        return postbag__held_queue_postpone(q->held, seq, DB_FULL,
            end == SUSPICION_QUOTA ? errors_of(end)->suspect
                                   : HELD_OUTAGE_SUSPECT,
            postbag__held_again);
    err =
        postbag__held_queue_dead_letter(q->held, seq, errors_of(end)->dead, 0);
    if (err == POSTBAG_OK)
        ease_link(q);
    return err;
}

/* Did other messages wait for room beside this row, or for its key? */
static int blocks_others(const struct quarantine *q, int64_t seq)
{
    const struct entry *e;
    int lane;

    if (q->flow->is_blocking || postbag__flow_is_throttled(q->flow))
        return q->flow->is_blocking;
    e = find_entry(q->cursor, seq, &lane);
    return e != NULL && postbag__lane_has_follower(&q->cursor->lanes[lane], e);
}

static int restart_attempts(
    const struct dest *h, int64_t seq, const struct due *due, const char *error)
{
    int err = SQL_RUN(h->db,
        "UPDATE outbox_held SET attempts = 0"
        " WHERE dest = ?1 AND seq = ?2 AND state = 'retry'",
        SQL_TEXT(h->name), SQL_INT(seq));

    if (err != POSTBAG_OK || postbag__changes(h->db) == 0)
        return err;
    return postbag__held_postpone(h, seq, due, error);
}

static int read_suspect(const struct dest *h, int64_t seq, struct disconnect *d)
{
    d->is_suspect = postbag__held_is_suspect(h, seq);
    if (d->is_suspect != 1)
        return d->is_suspect;
    d->has_met_outage = SQL_FIND(h->db,
        "SELECT 1 FROM outbox_held"
        " WHERE dest = ?1 AND seq = ?2 AND " HELD_HAS_MET_OUTAGE,
        SQL_TEXT(h->name), SQL_INT(seq));
    return d->has_met_outage;
}

int postbag__quarantine_disconnect(
    const struct quarantine *q, enum suspicion_end end)
{
    struct suspicion *s = &q->poison->disconnects;
    int64_t seq = s->oldest;
    struct disconnect d = {.now_us = sender_now_us(q->ctx),
        .is_outage = q->ctx->link->is_outage,
        .transfer = q->flow->transfer.state,
        .is_slow = q->flow->transfer.packet > q->flow->bulk.bytes,
        .blocks_others = blocks_others(q, seq)};
    int err = s->lost == 1 ? read_suspect(&q->ctx->dest, seq, &d) : POSTBAG_OK;

    postbag__trial_lost(&q->poison->crashes);
    if (err < 0)
        return err;
    switch (postbag__suspicion_disconnect(s, end, &d)) {
    case SUSPICION_SET_ASIDE:
        return set_aside(q, seq,
            d.now_us < s->unreliable_until_us ? HELD_OUTAGE_SUSPECT
                                              : errors_of(end)->suspect);
    case SUSPICION_RETRY:
        return postbag__held_queue_postpone(
            q->held, seq, DB_FULL, NULL, postbag__held_postpone);
    case SUSPICION_OUTAGE:
        return postbag__held_queue_postpone(
            q->held, seq, DB_FULL, HELD_OUTAGE_SUSPECT, restart_attempts);
    case SUSPICION_COUNT:
        if (s->is_provisional) /* before an outage would be over */
            ease_link(q);
        return count_attempt(
            q, seq, end, SUSPICION_FAILURES - (end == SUSPICION_QUOTA));
    case SUSPICION_DEAD:
        return count_attempt(q, seq, end, 0);
    case SUSPICION_NONE:
        break;
    }
    return POSTBAG_OK;
}

/* ---- before a send ---- */

int postbag__quarantine_check(
    const struct quarantine *q, int lane, struct entry *e)
{
    int64_t seq = e->seq;
    int err;

    if (!postbag__trial_is_suspect(
            postbag__trial_deaths(&q->poison->crashes, lane, seq)))
        return ATTEMPT_PROCEED;
    err = postbag__held_queue_add_retry(q->held, lane, e, HELD_CRASH_SUSPECT);
    if (err != POSTBAG_OK)
        return err;
    postbag__flow_note_more(q->flow);
    log_set_aside(q, seq, HELD_CRASH_SUSPECT);
    return ATTEMPT_END_LANE;
}

/* Other messages go first, since only they can prove the connection.  A suspect
 * does not wait for them if they cannot be sent (the held queue or their key is
 * full), or if one of them keeps ending each young connection. */
static int may_try_suspect(const struct quarantine *q, int64_t age_us)
{
    const struct suspicion *disconnects = &q->poison->disconnects;

    if (disconnects->was_acked || q->held->bound.is_reached)
        return 1;
    if (postbag__cursor_has_backlog(q->cursor))
        return age_us >= YOUNG_US && q->flow->window.used == 0;
    return age_us >= YOUNG_US || suspicion_is_overdue(disconnects);
}

static int dead_letter_crasher(
    const struct quarantine *q, int64_t seq, int deaths)
{
    char error[120];
    int err;

    (void)snprintf(
        error, sizeof(error), HELD_CRASH_DEAD_FORMAT, deaths - TRIAL_SUSPECT);
    err = postbag__held_queue_dead_letter(q->held, seq, error, 0);
    postbag__flow_note_more(q->flow);
    return err == POSTBAG_OK ? ATTEMPT_SETTLED : err;
}

int postbag__quarantine_check_held(const struct quarantine *q, int64_t seq,
    int64_t now_us, struct evidence *out)
{
    const struct postbag_config *config = q->ctx->config;
    int64_t age_us = now_us - q->ctx->link->up_us;

    out->is_suspect = postbag__held_is_suspect(&q->ctx->dest, seq);
    if (out->is_suspect < 0)
        return out->is_suspect;
    out->deaths = postbag__poison_held_deaths(q->poison, seq);
    if (out->deaths < 0)
        return out->deaths;
    if (postbag__trial_is_guilty(
            out->deaths, max_attempts_of(config->max_attempts)))
        return dead_letter_crasher(q, seq, out->deaths);
    if (out->is_suspect && !may_try_suspect(q, age_us)) {
        suspicion_defer(&q->poison->disconnects);
        return ATTEMPT_SKIPPED;
    }
    /* A crash loop or a failing power supply strikes soon after the start, so a
       crash proves more on a stable connection. */
    if (postbag__trial_is_suspect(out->deaths) &&
        (age_us < (int64_t)config->stable_ms * 1000 ||
            !may_try_suspect(q, age_us)))
        return ATTEMPT_SKIPPED;
    return ATTEMPT_PROCEED;
}
