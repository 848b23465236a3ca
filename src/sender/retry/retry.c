/* SPDX-License-Identifier: MIT */
#include "sender/retry/retry.h"

#include <string.h>

#include "base/config.h"
#include "mqtt/verdict.h"
#include "outbox/outbox_store.h"

void postbag__retry_init(struct retry *r, struct held_queue *held,
    const struct expiry *expiry, struct transmit *transmit)
{
    struct sender_context *ctx = r->ctx = held->ctx;
    struct cursor *cursor = r->cursor = held->cursor;
    struct flow *flow = r->flow = cursor->flow;

    r->held = held;
    r->probe = (struct probe){
        .ctx = ctx, .flow = flow, .cursor = cursor, .held = held};
    r->passing = (struct passing){.ctx = ctx,
        .flow = flow,
        .cursor = cursor,
        .held = held,
        .probe = &r->probe,
        .expiry = expiry,
        .transmit = transmit,
        .due_us = INT64_MAX};
    r->poison = (struct poison){.ctx = ctx,
        .flow = flow,
        .cursor = cursor,
        .held = held,
        .probe = &r->probe};
}

int postbag__retry_load(struct retry *r)
{
    memset(r->passing.lanes, 0, sizeof(r->passing.lanes));
    r->watched.seq = 0;
    return postbag__probe_load(&r->probe);
}

/* ---- before a send ---- */

/* The row leaves the look-ahead, so the walk of its lane starts anew. */
static int hold_now(struct retry *r, int lane, struct entry *e,
    enum hold_kind kind, const char *error)
{
    int err = postbag__held_queue_add(r->held, lane, e, kind, error);

    postbag__flow_note_more(r->flow);
    return err == POSTBAG_OK ? ATTEMPT_END_LANE : err;
}

/* If older rows of its key are held, the row joins them.  It waits in the log
 * instead if the key is full, or if they are few and none was refused: those
 * leave soon.  If they may wait for long, it stays until it is in the way. */
static int keep_key_order(struct retry *r, int lane, struct entry *e)
{
    const struct held_limit *limit = &r->held->limit;
    uint32_t few = r->cursor->lanes[lane].size;
    int before = postbag__held_queue_before(r->held, e->seq);
    int is_long = r->held->stats.live > HELD_FEW ||
                  r->probe.rounds[lane].due_ms != INT64_MAX;

    if (before <= 0)
        return before;
    if ((uint32_t)before >= limit->max_per_key)
        return ATTEMPT_SKIPPED;
    if ((uint32_t)before <= few) {
        int is_refused = postbag__held_is_refused(&r->ctx->dest, e->seq);

        if (is_refused <= 0)
            return is_refused < 0 ? is_refused : ATTEMPT_SKIPPED;
    }
    if (is_long && limit->max_per_key == UINT32_MAX && !e->coalesces &&
        !postbag__flow_isolates(r->flow) &&
        postbag__pass_wait(&r->passing, lane, e))
        return ATTEMPT_SKIPPED;
    return hold_now(r, lane, e, HOLD_BEHIND, NULL);
}

int postbag__retry_check_entry(struct retry *r, int lane, struct entry *e)
{
    int result = e->key != 0 && r->held->stats.live > 0
                     ? keep_key_order(r, lane, e)
                     : ATTEMPT_PROCEED;

    if (result != ATTEMPT_PROCEED || !r->cursor->marks.is_in_use)
        return result;
    return postbag__poison_check(&r->poison, lane, e);
}

/* Returns 0 if the row must be parked by itself instead. */
static int wait_in_log(struct retry *r, int lane, struct entry *e)
{
    if (!postbag__pass_wait(&r->passing, lane, e))
        return 0;
    e->state = ENTRY_REFUSED;
    e->reason = (uint32_t)r->probe.reason;
    return 1;
}

int postbag__retry_admit(struct retry *r, int lane, struct entry *e,
    const struct row *row, int *may_batch)
{
    const struct crash_marks *marks = &r->cursor->marks;
    struct evidence against = {0};
    enum admission admission = MAY_SEND;
    char error[HELD_ERROR_MAX + 1];

    if (r->probe.topics.blocked != 0)
        admission = postbag__probe_admit(
            &r->probe, lane, e->seq, postbag__outbox_hash(row->topic));
    if (admission == MUST_WAIT && wait_in_log(r, lane, e))
        return ATTEMPT_SKIPPED;
    if (admission == MUST_WAIT) {
        postbag__describe_refusal(error, r->probe.reason, "");
        return hold_now(
            r, lane, e, e->was_refused ? HOLD_PARKED : HOLD_UNSENT, error);
    }
    /* a batch has more rows than the window that is isolated after crashes */
    *may_batch = r->ctx->config->batch_max > 1 && admission == MAY_SEND &&
                 !postbag__flow_isolates(r->flow) &&
                 !(marks->did_isolate && e->seq <= marks->marks[lane].upto);
    if (!marks->is_in_use)
        return ATTEMPT_PROCEED;
    against.crashes = postbag__marks_crashes(marks, lane, e->seq);
    return postbag__poison_mark(&r->poison, lane, e->seq, &against);
}

/* A row that is due, as after its key's head has gone, is parked unsent if its
 * topic is blocked. */
static int check_topic(struct retry *r, int lane, const struct row *row)
{
    uint32_t topic = postbag__outbox_hash(row->topic);
    char error[HELD_ERROR_MAX + 1];
    int err;

    if (row->seq == r->probe.rounds[lane].offered)
        return postbag__probe_admit(&r->probe, lane, row->seq, topic) ==
                       MUST_WAIT
                   ? ATTEMPT_SKIPPED
                   : ATTEMPT_PROCEED;
    if (!postbag__probe_is_blocked(&r->probe, topic))
        return ATTEMPT_PROCEED;
    postbag__probe_note_waiting(&r->probe, lane);
    postbag__describe_refusal(error, r->probe.reason, "");
    err = postbag__held_queue_reschedule(
        r->held, row->seq, &postbag__parked, error, ATTEMPTS_KEEP, DB_NORMAL);
    return err == POSTBAG_OK ? ATTEMPT_SETTLED : err;
}

int postbag__retry_admit_held(
    struct retry *r, const struct turn *t, const struct row *row, int *is_alone)
{
    struct evidence against;
    int result =
        postbag__poison_check_held(&r->poison, row->seq, t->now_us, &against);

    if (result != ATTEMPT_PROCEED)
        return result;
    *is_alone = against.is_suspect || against.crashes >= CRASHES_ISOLATE;
    result =
        postbag__flow_admit(r->flow, t, postbag__row_bytes(row), *is_alone);
    if (result == ATTEMPT_PROCEED && !*is_alone)
        result = check_topic(r, t->lane, row);
    if (result != ATTEMPT_PROCEED)
        return result;
    return postbag__poison_mark(&r->poison, MARK_HELD, row->seq, &against);
}

/* ---- results ---- */

/* Refused because of the rate or the connection, not because of the message. */
static int is_turned_down(const struct settled *result)
{
    return result->err == POSTBAG_EREFUSED &&
           (postbag__verdict(result->reason) == VERDICT_THROTTLE ||
               postbag__verdict(result->reason) == VERDICT_RECONNECT);
}

static int is_answer(const struct settled *result)
{
    return result->err == POSTBAG_OK || result->err == POSTBAG_EREFUSED;
}

void postbag__retry_note_result(struct retry *r, const struct slot *slot,
    const struct settled *result, int64_t now_us)
{
    int is_turned = is_turned_down(result);

    if (slot->is_resend) {
        /* max_attempts bounds those, so they are never suspects */
    } else if (is_answer(result)) {
        postbag__marks_note_answer(&r->cursor->marks,
            slot->is_held ? MARK_HELD : slot->lane, slot->seq);
        if (!is_turned)
            postbag__poison_note_answer(&r->poison, slot, result);
    } else {
        postbag__poison_note_lost(&r->poison, slot);
    }
    if (result->err == POSTBAG_OK) {
        postbag__probe_note_puback(&r->probe, slot);
        postbag__pass_note_puback(&r->passing, slot);
    }
    if (is_turned)
        postbag__flow_note_turned_down(r->flow, result->reason, now_us);
}

static int may_succeed_later(const struct settled *result)
{
    return postbag__verdict(result->reason) != VERDICT_DEAD;
}

static int is_final(
    const struct retry *r, const struct settled *result, int attempts)
{
    return !may_succeed_later(result) ||
           attempts >= (int)max_attempts_of(r->ctx->config->max_attempts);
}

/* Does the row wait for a probe?  Counts the refusal once, however often the
 * write has to be retried. */
static int waits_for_probe(struct retry *r, struct slot *slot,
    const struct settled *result, int is_new)
{
    is_new = is_new && !slot->is_counted;
    slot->is_counted = 1;
    return may_succeed_later(result) &&
           postbag__probe_note_refusal(&r->probe, slot, result->reason, is_new);
}

/* Counts a turn-down.  If the broker keeps turning this message down while it
 * accepts others, the message is the cause, and not the rate. */
static int is_the_cause(const struct flow *f, struct entry *e)
{
    if (e->turned_down == 0 || e->taken_then != f->delivered)
        e->turned_down++;
    e->taken_then = f->delivered;
    return e->turned_down >= SUSPICION_FAILURES;
}

/* The first refused rows are held at once, with the broker's own words.  That is
 * what tools show, and what tells the next relay of the refusals. */
static int record_log_row(
    struct retry *r, struct slot *slot, const struct settled *result)
{
    struct lane *l = &r->cursor->lanes[slot->lane];
    struct entry *e = postbag__lane_find(l, slot->seq);
    int was_blocked = postbag__probe_is_blocked(&r->probe, slot->topic);
    enum hold_kind kind = HOLD_RETRY;
    char error[HELD_ERROR_MAX + 1];

    if (e == NULL && result->err == POSTBAG_EREFUSED && !is_turned_down(result))
        (void)waits_for_probe(r, slot, result, 1); /* see postbag__pass_probe */
    if (e == NULL || e->state != ENTRY_FLYING)
        return POSTBAG_OK;
    if (!is_answer(result) ||
        (is_turned_down(result) && !is_the_cause(r->flow, e))) {
        e->state = ENTRY_READY;
        return POSTBAG_OK;
    }
    if (waits_for_probe(r, slot, result, 1))
        kind = HOLD_PARKED;
    else if (is_final(r, result, 1))
        kind = may_succeed_later(result) ? HOLD_DEAD_FOR_NOW : HOLD_DEAD;
    if (kind == HOLD_PARKED &&
        (r->held->stats.live >= HELD_FEW ||
            (was_blocked && e != postbag__lane_at(l, 0))) &&
        wait_in_log(r, slot->lane, e)) {
        e->was_refused |= !was_blocked;
        return POSTBAG_OK;
    }
    postbag__describe_refusal(error, result->reason, result->text);
    return postbag__held_queue_add(r->held, slot->lane, e, kind, error);
}

/* An accepted parked row shows that the broker's rules have changed, also if its
 * topic is forgotten. */
static int deliver_held(
    struct retry *r, const struct slot *slot, const struct held_info *row)
{
    const struct probe_round *round = &r->probe.rounds[slot->lane];

    if (row->is_parked && round->due_ms != INT64_MAX && !round->is_sweep)
        postbag__probe_sweep(&r->probe);
    return postbag__held_queue_deliver(r->held, slot->seq);
}

static int refuse_held(struct retry *r, struct slot *slot,
    const struct settled *result, const struct held_info *row)
{
    char error[HELD_ERROR_MAX + 1];
    struct due due = postbag__parked;
    int attempts = (int)row->attempts + 1;

    postbag__describe_refusal(error, result->reason, result->text);
    if (waits_for_probe(r, slot, result, row->attempts <= row->is_parked)) {
        if (row->is_parked)
            return POSTBAG_OK;
    } else if (is_final(r, result, attempts)) {
        return postbag__held_queue_dead_letter(
            r->held, slot->seq, error, may_succeed_later(result));
    } else {
        due = postbag__held_queue_backoff(r->held, attempts);
    }
    return postbag__held_queue_reschedule(
        r->held, slot->seq, &due, error, ATTEMPTS_COUNT, DB_NORMAL);
}

/* Does a held row now prove to be the cause of its turn-downs?  One row at a
 * time is watched for that.  Returns 1, 0 or an error. */
static int watch(struct retry *r, int64_t seq)
{
    struct held_info other;

    if (r->watched.seq != seq) {
        int err = postbag__held_info(&r->ctx->dest, r->watched.seq, &other);

        if (err < 0 || other.is_live)
            return err < 0 ? err : 0;
        r->watched = (struct entry){.seq = seq};
    }
    return is_the_cause(r->flow, &r->watched);
}

int postbag__retry_record(
    struct retry *r, struct slot *slot, const struct settled *result)
{
    struct held_info row;
    int err;

    if (!slot->is_held)
        return record_log_row(r, slot, result);
    if (!is_answer(result))
        return POSTBAG_OK;
    err = postbag__held_info(&r->ctx->dest, slot->seq, &row);
    if (err != 1)
        return err; /* 0: an operator removed it */
    /* a turn-down uses an attempt only if the row is its cause */
    if (is_turned_down(result) && !row.was_turned_down)
        err = watch(r, slot->seq);
    if (err == 0)
        return postbag__held_queue_reschedule(
            r->held, slot->seq, NULL, NULL, ATTEMPTS_KEEP, DB_NORMAL);
    if (err == 1)
        err = result->err == POSTBAG_OK ? deliver_held(r, slot, &row)
                                        : refuse_held(r, slot, result, &row);
    if (err == POSTBAG_OK && r->watched.seq == slot->seq)
        r->watched.seq = 0;
    return err;
}

/* ---- a step, and the connection ---- */

int postbag__retry_begin_sends(struct retry *r, int64_t now_us)
{
    return postbag__probe_begin(&r->probe, now_us);
}

int postbag__retry_next_parked(struct retry *r, int lane, struct row *out)
{
    return postbag__probe_next(&r->probe, lane, out);
}

void postbag__retry_note_tried(struct retry *r, int lane, int64_t seq)
{
    postbag__probe_note_tried(&r->probe, lane, seq);
}

int postbag__retry_end_sends(struct retry *r, int64_t now_us)
{
    return postbag__pass_probe(&r->passing, now_us);
}

int postbag__retry_save(struct retry *r, int64_t now_us, int force)
{
    postbag__held_queue_set_gives_way(
        r->held, postbag__probe_is_refusing(&r->probe));
    return postbag__pass_step(&r->passing, now_us, force);
}

int64_t postbag__retry_deadline(
    const struct retry *r, int64_t now_us, int64_t *send_us)
{
    *send_us = postbag__probe_deadline(&r->probe, now_us);
    return r->ctx->lease->is_owner ? r->passing.due_us : INT64_MAX;
}

void postbag__retry_link_up(struct retry *r)
{
    postbag__poison_link_up(&r->poison);
    postbag__probe_link_up(&r->probe);
}

int postbag__retry_link_ended(struct retry *r, enum suspicion_end end)
{
    int err;

    postbag__marks_note_disconnect(&r->cursor->marks);
    err = postbag__poison_disconnect(&r->poison, end);
    if (err != POSTBAG_OK)
        return err;
    return postbag__retry_save(r, sender_now_us(r->ctx), 1);
}
