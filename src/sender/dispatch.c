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

enum { KEY_BUCKETS = 1024 };

/* One lane's progress in this step. */
struct pass {
    int is_over;        /* this lane sends no more in this step */
    int has_lost;       /* rows may wait for a resend */
    int has_held;       /* held rows may be due */
    int64_t held_skip;  /* due held rows to skip: already tried */
    int has_parked;     /* parked rows may be tried */
    uint32_t at;        /* the next entry of the look-ahead */
    struct entry *next; /* the row to try; NULL: not found yet */
    /* Two sets of keys, with one bit per hash bucket.  The pass has gone by an
       unsettled row of each key in `seen`.  If the key is also in `stuck`, that row
       cannot be sent soon. */
    uint8_t seen[KEY_BUCKETS / 8];
    uint8_t stuck[KEY_BUCKETS / 8];
};

/* One step's passes and errors. */
struct round {
    struct pass passes[POSTBAG__LANES];
    int64_t now_us;
    int has_held;
    int defers;       /* send other rows before one that was turned down */
    int has_deferred; /* such a row was skipped */
    struct worst worst;
};

/* ---- key order ---- */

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

/* Does the k-th row have to wait for an older unsettled row of its key?  Keys that
 * share a hash bucket wait for each other.  If the bucket is stuck, that wait could
 * be long, so the keys are compared exactly. */
static int waits_for_key(const struct pass *p, struct lane *l, uint32_t k)
{
    uint32_t key = postbag__lane_at(l, k)->key;

    if (key == 0 || !is_in(p->seen, key))
        return 0;
    return !is_in(p->stuck, key) || postbag__lane_has_older(l, k);
}

/* ---- a lane's next row ---- */

/* Did the broker turn this row down, and accept nothing since?  Only sending other
 * rows can then show whether the rate or this row is the cause. */
static int was_just_turned_down(const struct flow *f, const struct entry *e)
{
    return e->turned_down != 0 && e->delivered_at_refusal == f->delivered;
}

/* Continues the walk through the lane's look-ahead.  Returns the next row that may
 * be tried, or NULL. */
static struct entry *find_next(struct sender *s, struct round *r, int lane)
{
    struct lane *l = &s->cursor.lanes[lane];
    struct pass *p = &r->passes[lane];

    while (p->at < l->count) {
        uint32_t k = p->at++;
        struct entry *e = postbag__lane_at(l, k);
        /* Such a row does not block its key: attempt.c checks its followers. */
        int is_in_pipeline = e->state == ENTRY_FLYING && s->ctx.is_pipelined;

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
        /* A bulk row may wait for a fuller batch, and then all later ones do. */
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
    int found = postbag__held_queue_next(&s->held, t, p->held_skip, &row);
    int result = found; /* stays an error if there is no row to try */

    if (found == 0) {
        p->has_held = 0;
        return ATTEMPT_SKIPPED;
    }
    if (found == 1 || row.is_damaged)
        result = postbag__attempt_held_row(s, t, &row);
    p->held_skip += result != ATTEMPT_SETTLED;
    p->is_over = ends_lane(result);
    return result;
}

static int try_parked(struct sender *s, const struct turn *t, struct pass *p)
{
    struct row row = {0};
    int found = postbag__retry_next_parked(&s->retry, t->lane, &row);
    int result = found; /* stays OK or an error if there is no row to try */

    if (found == 1 || row.is_damaged)
        result = postbag__attempt_held_row(s, t, &row);
    /* The walk goes on if the row was skipped, settled or sent. */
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
    if (result == ATTEMPT_SENT && s->ctx.is_pipelined)
        remove_from(p->seen, key); /* the attempt checks its followers */
    if (result == ATTEMPT_SETTLED) {
        /* The next row of its key may go.  A stuck bucket may also stand for
           other keys, which must go on waiting. */
        if (key != 0 && !is_in(p->stuck, key))
            remove_from(p->seen, key);
        p->at -= count - l->count; /* entries that left the look-ahead */
        postbag__flow_note_more(&s->flow);
    }
    if (ends_lane(result))
        p->at = UINT32_MAX; /* held rows may still be sent */
    return result;
}

/* ---- taking turns ---- */

/* Finds each lane's next row of the log.  Returns the lanes, as bits, that still
 * have a row of any kind to try. */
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

/* Tries one row of the lane whose turn it is.  Resends go first.
 * Held rows alternate with the log, so that many rows that are refused again
 * and again cannot take over a slow link. */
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

/* An error in one lane, such as a damaged page, does not stop the others. */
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
    /* With one slot, or on a new connection, a row that was turned down would
       always be first.  It goes only if no other row can. */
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
    return postbag__worst(&r.worst);
}
