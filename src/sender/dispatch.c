/* SPDX-License-Identifier: MIT */
/* See dispatch.h. */
#include "sender/dispatch.h"

#include <assert.h>
#include <string.h>

#include "base/error.h"
#include "outbox/lane.h"
#include "outbox/lease.h"
#include "outbox/row.h"
#include "sender/attempt.h"
#include "sender/bottleneck.h"
#include "sender/key_order.h"

enum { KEY_BUCKETS = 1024 };

/* One lane's progress in this step. */
struct pass {
    int is_over;  /* this lane sends no more in this step */
    int has_lost; /* rows that the back end lacks may need a resend */
    int has_held; /* held rows may be due */
    struct held_walk held;
    /* Held rows that wait for a probe ("parked" rows) may be tried. */
    int has_parked;
    uint32_t at; /* index of the next row to look at in the lane's list */
    /* The next row of the log to try; NULL until it is found. */
    struct entry *next;
    /* Two sets of message keys, which keep the rows of each key in order.  Each set
     * has one bit per hash bucket.
     * - `seen`: this step has met an unsettled row with this key, so later rows of
     *   the key must wait.
     * - `stuck`: in addition, that unsettled row cannot be sent soon. */
    uint8_t seen[KEY_BUCKETS / 8];
    uint8_t stuck[KEY_BUCKETS / 8];
};

/* The progress of all lanes in one step, and the step's worst error. */
struct round {
    struct pass passes[POSTBAG__LANES];
    int64_t now_us;
    int has_held;
    /* If set, skip any row for which was_just_turned_down returns 1, so that other
     * rows are tried first. */
    int defers;
    int has_deferred; /* a row was skipped because of `defers` */
    struct worst worst;
};

/* ---- key order ---- */

static int is_pipelined(const struct sender *s, int lane)
{
    return postbag__batch_key_order(&s->batch, lane) != KEY_STRICT;
}

static uint32_t bucket_of(uint32_t key)
{
    return (key ^ key >> 16) % KEY_BUCKETS;
}

static int is_in(const uint8_t *set, uint32_t key)
{
    uint32_t at = bucket_of(key);

    return set[at / 8] >> (at % 8) & 1;
}

static void add_to(uint8_t *set, uint32_t key)
{
    uint32_t at = bucket_of(key);

    set[at / 8] |= (uint8_t)(1u << (at % 8));
}

static void remove_from(uint8_t *set, uint32_t key)
{
    uint32_t at = bucket_of(key);

    set[at / 8] &= (uint8_t) ~(1u << (at % 8));
}

/* Returns 1 if the lane's k-th row must wait for an older unsettled row of its key.
 *
 * p->seen holds the hash buckets of the keys that have such an older row.  Two keys
 * can share a bucket, so a check of p->seen alone can make a row wait needlessly.
 * That is accepted, because the wait is normally short.
 *
 * The wait could be long if the bucket is also in p->stuck, which means that the
 * older row cannot be sent soon.  In that case the function makes an exact check:
 * it searches the lane for an older row of the same key. */
static int waits_for_key(const struct pass *p, struct lane *l, uint32_t k)
{
    uint32_t key = postbag__lane_at(l, k)->key;

    if (key == 0 || !is_in(p->seen, key))
        return 0;
    return !is_in(p->stuck, key) || postbag__lane_has_older(l, k);
}

/* ---- a lane's next row ---- */

/* Returns 1 if the broker has refused this row because of the send rate or the
 * connection, and has accepted no message since.  Whatever reason the broker gave,
 * the real cause may be the row itself.  To find out, the caller sends other rows
 * first and sees whether the broker accepts them. */
static int was_just_turned_down(const struct flow *f, const struct entry *e)
{
    return e->turned_down != 0 && e->delivered_at_refusal == f->delivered;
}

/* Continues the walk through the lane's rows in RAM, at index p->at.  Returns
 * the next row that may be tried, or NULL. */
static struct entry *find_next(struct sender *s, struct round *r, int lane)
{
    struct lane *l = &s->cursor.lanes[lane];
    struct pass *p = &r->passes[lane];
    int has_pipeline = is_pipelined(s, lane);

    while (p->at < l->count) {
        uint32_t k = p->at++;
        struct entry *e = postbag__lane_at(l, k);
        /* With pipelining, a row in flight does not block its key here.
         * attempt.c checks whether later rows of the key may follow it. */
        int is_in_pipeline = e->state == ENTRY_FLYING && has_pipeline;

        if (e->state == ENTRY_SETTLED || is_in_pipeline ||
            waits_for_key(p, l, k))
            continue;
        /* This is the oldest row of its key, so later ones must wait for it. */
        if (e->key != 0)
            add_to(p->seen, e->key);
        if (e->state == ENTRY_REFUSED)
            add_to(p->stuck, e->key);
        if (e->state != ENTRY_READY)
            continue;
        if (r->defers && was_just_turned_down(&s->flow, e)) {
            r->has_deferred = 1;
            continue;
        }
        /* If this bulk row waits for a fuller batch, all later bulk rows wait too,
         * so the lane has no row to send.  The next step looks at this row again,
         * because each step starts with p->at = 0. */
        if (lane == 0 && postbag__batch_holds_back(&s->batch, e->seq))
            return NULL;
        return e;
    }
    return NULL;
}

/* ---- trying a row: each function returns an attempt_result or an error ---- */

static int ends_lane(int result)
{
    return result == ATTEMPT_END_LANE || result < 0;
}

static int try_held(struct sender *s, const struct turn *t, struct pass *p)
{
    struct row row = {0};
    int found = postbag__held_queue_next(&s->held, t, &p->held, &row);
    int result = found; /* A fetch error is returned as it is. */

    if (found == 0) {
        p->has_held = 0;
        return ATTEMPT_SKIPPED;
    }
    if (found == 1 || row.is_damaged)
        result = postbag__attempt_held_row(s, t, &row);
    p->held.skip += !p->held.is_follower && result != ATTEMPT_SETTLED;
    p->is_over = ends_lane(result);
    return result;
}

static int try_parked(struct sender *s, const struct turn *t, struct pass *p)
{
    struct row row = {0};
    int found = postbag__retry_next_parked(&s->retry, t->lane, &row);
    /* If no row was fetched, the result is 0 (no parked row) or the fetch error. */
    int result = found;

    if (found == 1 || row.is_damaged)
        result = postbag__attempt_held_row(s, t, &row);
    /* Go on to the lane's next parked row only if this row was skipped, settled or
     * sent.  A parked row is a held row that waits for a probe. */
    p->has_parked = result >= ATTEMPT_SKIPPED;
    if (p->has_parked)
        postbag__retry_note_tried(&s->retry, t->lane, row.seq);
    return result;
}

static int try_lost(struct sender *s, const struct turn *t, struct pass *p)
{
    int result = postbag__receipts_resend(&s->receipts, t);

    p->has_lost = result != ATTEMPT_SKIPPED && !ends_lane(result);
    return result;
}

static int try_log(struct sender *s, const struct turn *t, struct pass *p)
{
    const struct lane *l = &s->cursor.lanes[t->lane];
    uint32_t key = p->next->key;
    uint32_t count = l->count;
    int result = postbag__attempt_log_row(s, t, p->next);

    p->next = NULL;
    if (result == ATTEMPT_SKIPPED)
        add_to(p->stuck, key);
    /* With pipelining, later rows of the key may now be tried.  attempt.c checks
     * their order. */
    if (result == ATTEMPT_SENT && is_pipelined(s, t->lane))
        remove_from(p->seen, key);
    if (result == ATTEMPT_SETTLED) {
        /* The row is settled, so the later rows of its key need not wait any more.
         * Remove the key from p->seen, unless the key seems to be in p->stuck.
         * Several keys can share one bit, so the stuck key may be a different one,
         * whose later rows must still wait. */
        if (key != 0 && !is_in(p->stuck, key))
            remove_from(p->seen, key);
        /* Settling may have removed rows from the front of the look-ahead.  Move
         * p->at back by that many rows. */
        p->at -= count - l->count;
        postbag__flow_note_more(&s->flow);
    }
    /* Setting p->at to UINT32_MAX stops this lane from trying more log rows in this
     * step.  The lane may still send held rows. */
    if (ends_lane(result))
        p->at = UINT32_MAX;
    return result;
}

/* ---- taking turns ---- */

/* Finds the next log row to try in each lane.  Returns a bit mask of the lanes that
 * still have something to try: a log row, a held row or a resend. */
static unsigned waiting_lanes(struct sender *s, struct round *r)
{
    unsigned waiting = 0;

    for (int i = 0; i < POSTBAG__LANES; i++) {
        struct pass *p = &r->passes[i];

        if (p->is_over)
            continue;
        if (p->next == NULL)
            p->next = find_next(s, r, i);
        p->is_over =
            p->next == NULL && !p->has_held && !p->has_parked && !p->has_lost;
        if (!p->is_over)
            waiting |= 1u << i;
    }
    return waiting;
}

/* Tries one row of the lane whose turn it is.  Resends for missing receipts go
 * first.  After those, held rows alternate with rows of the log, so that held rows
 * which the broker keeps refusing cannot occupy all of a slow link. */
static int take_turn(struct sender *s, struct round *r, unsigned waiting)
{
    int lane = postbag__lane_scheduler_pick(&s->scheduler, waiting);
    int higher_lane_waits = waiting >> lane > 1;
    const struct turn t = {
        .lane = lane, .is_owed = higher_lane_waits, .now_us = r->now_us};
    struct pass *p = &r->passes[lane];
    unsigned bit = 1u << lane;
    int is_held = (p->has_held || p->has_parked) &&
                  (p->next == NULL || (s->held_last & bit) == 0);
    int result;

    assert((waiting & bit) != 0 && (lane > 0 || !s->pauses.bulk_waits));
    if (p->has_lost)
        result = try_lost(s, &t, p);
    else if (is_held)
        result = p->has_held ? try_held(s, &t, p) : try_parked(s, &t, p);
    else
        result = try_log(s, &t, p);
    if (result == ATTEMPT_SENT) {
        s->held_last = is_held ? s->held_last | bit : s->held_last & ~bit;
        postbag__lane_scheduler_note_sent(&s->scheduler, lane, waiting);
    }
    return result;
}

/* Lets the lanes send in turns until no more can be sent.  An error in one lane,
 * such as a damaged page, does not stop the other lanes. */
static void run_passes(struct sender *s, struct round *r)
{
    int lost_lanes = postbag__receipts_lost_lanes(&s->receipts);
    int parked_lanes = postbag__retry_begin_sends(&s->retry, r->now_us);
    int result = ATTEMPT_SKIPPED;
    unsigned waiting;

    postbag__worst_note(&r->worst, parked_lanes);
    r->has_held = s->held.retry_ms <= r->now_us / 1000 || s->is_held_back;
    for (int i = 0; i < POSTBAG__LANES; i++) {
        postbag__worst_note(&r->worst,
            postbag__cursor_scan(&s->cursor, i, s->held.stats.newest));
        r->passes[i].is_over = i == 0 && s->pauses.bulk_waits;
        r->passes[i].has_held = r->has_held && !r->passes[i].is_over;
        r->passes[i].has_parked = parked_lanes > 0 && (parked_lanes >> i & 1);
        r->passes[i].has_lost = lost_lanes >> i & 1;
    }
    while (result != ATTEMPT_END_STEP && r->worst.err != POSTBAG_EFENCED &&
           (waiting = waiting_lanes(s, r)) != 0) {
        result = take_turn(s, r, waiting);
        postbag__worst_note(&r->worst, result);
    }
}

int postbag__dispatch_step(struct sender *s, int64_t now_us)
{
    const struct flow *f = &s->flow;
    struct round r = {.now_us = now_us, .worst.last = &s->ctx.db->fault};
    int err;

    if (s->pauses.may_be_paused || !postbag__flow_begin(&s->flow, now_us))
        return POSTBAG_OK;
    err = postbag__lease_verify(s->ctx.lease, now_us);
    if (err != POSTBAG_OK)
        return err;
    read_ahead_forget(&s->read_ahead);
    postbag__worst_note(
        &r.worst, postbag__held_queue_requeue(&s->held, now_us));
    /* A refused row (see was_just_turned_down) is normally resent first.  In two
     * cases, a row that is refused every time would then block all other rows:
     * - Only one message may be in flight, and the row would always take that slot.
     * - The connection is new, and the refusal may close it before others are sent.
     * In these cases the first run_passes skips the row.  If nothing is in flight
     * afterwards, a second run_passes tries the row after all. */
    r.defers = f->allowed == 1 || f->window.sends == 0;
    run_passes(s, &r);
    if (r.has_deferred && f->window.used == 0) {
        r.defers = 0;
        memset(r.passes, 0, sizeof(r.passes));
        run_passes(s, &r);
    }
    if (r.worst.err != POSTBAG_EFENCED)
        postbag__worst_note(
            &r.worst, postbag__retry_end_sends(&s->retry, now_us));
    if (r.has_held) {
        postbag__worst_note(
            &r.worst, postbag__held_queue_plan(&s->held, now_us));
        s->is_held_back = 0;
        for (int i = 0; i < POSTBAG__LANES; i++)
            s->is_held_back |= r.passes[i].has_held;
    }
    postbag__bottleneck_step(&s->bottleneck, f, &s->cursor, now_us);
    return postbag__worst(&r.worst);
}
