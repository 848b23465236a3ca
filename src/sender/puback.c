/* SPDX-License-Identifier: MIT */
/* See puback.h. */
#include "sender/puback.h"

#include "base/config.h"
#include "db/db.h"
#include "mqtt/verdict.h"
#include "outbox/held_store.h"
#include "outbox/lane.h"
#include "outbox/row.h"
#include "sender/retain_order.h"
#include "sender/suspicion.h"
#include "sender/window.h"

/* EIO may come from a COMMIT that succeeded; the retry then changes nothing. */
int postbag__puback_is_retryable(int err)
{
    return err == POSTBAG_EBUSY || err == POSTBAG_ENOSPC ||
           err == POSTBAG_EIO || err == POSTBAG_ENOMEM;
}

/* Did the broker accept or refuse the message itself? */
static int is_judged(const struct settled *result)
{
    enum verdict verdict = postbag__verdict(result->reason);

    if (result->err != POSTBAG_EREFUSED)
        return result->err == POSTBAG_OK;
    return verdict != VERDICT_THROTTLE && verdict != VERDICT_RECONNECT;
}

/* Refused because of the rate or the connection, not because of the message. */
static int is_turned_down(const struct settled *result)
{
    return result->err == POSTBAG_EREFUSED && !is_judged(result);
}

static int may_succeed_later(const struct settled *result)
{
    return postbag__verdict(result->reason) != VERDICT_DEAD;
}

static int is_final(
    const struct puback *p, const struct settled *result, int attempts)
{
    int max_attempts = (int)max_attempts_of(p->ctx->config->max_attempts);

    return !may_succeed_later(result) || attempts >= max_attempts;
}

/* Is the retry left to the probe (probe.h)?  Notes the refusal once, however
 * often the write has to be retried. */
static int must_park(const struct puback *p, struct slot *slot,
    const struct settled *result, int is_new)
{
    is_new = is_new && !slot->is_counted;
    slot->is_counted = 1;
    return may_succeed_later(result) &&
           postbag__probe_note_refusal(p->probe, slot, is_new);
}

/* Count a turn-down.  If the broker keeps turning this message down while it
 * accepts others, the message is the cause, and not the rate. */
static int is_the_cause(const struct flow *f, struct entry *e)
{
    if (e->turned_down == 0 || e->taken_then != f->delivered)
        e->turned_down++;
    e->taken_then = f->delivered;
    return e->turned_down >= SUSPICION_FAILURES;
}

/* ---- a row of the log ---- */

/* An accepted row is settled, and one without a verdict is sent again.  A
 * refused row moves to the held queue: parked, dead or waiting for a retry. */
static int apply_to_log(
    const struct puback *p, struct slot *slot, const struct settled *result)
{
    struct entry *e =
        postbag__lane_find(&p->cursor->lanes[slot->lane], slot->seq);
    char error[HELD_ERROR_MAX + 1];
    int err;

    if (e == NULL || e->state != ENTRY_FLYING)
        return POSTBAG_OK;
    if (result->err == POSTBAG_OK) {
        postbag__cursor_settle(p->cursor, slot->lane, e, OUTCOME_DELIVERED);
        postbag__receipts_delivered(p->receipts, slot);
        return POSTBAG_OK;
    }
    if (!is_judged(result) &&
        !(is_turned_down(result) && is_the_cause(p->flow, e))) {
        e->state = ENTRY_READY;
        return POSTBAG_OK;
    }
    postbag__describe_refusal(error, result->reason, result->text);
    if (must_park(p, slot, result, 1))
        err =
            postbag__grouping_park(p->grouping, slot->lane, e, result->reason)
                ? POSTBAG_OK
                : postbag__held_queue_add_parked(p->held, slot->lane, e, error);
    else if (is_final(p, result, 1))
        err = postbag__held_queue_add_dead(
            p->held, slot->lane, e, error, may_succeed_later(result));
    else
        err = postbag__held_queue_add_retry(p->held, slot->lane, e, error);
    if (err != POSTBAG_OK && !postbag__puback_is_retryable(err))
        e->state = ENTRY_READY;
    return err;
}

/* ---- a held row ---- */

static int settle_held(
    const struct puback *p, struct slot *slot, const struct settled *result)
{
    int64_t seq = slot->seq;
    char error[HELD_ERROR_MAX + 1];
    struct row row;
    int attempts = 0;
    int is_parked;
    int err = postbag__held_fetch(
        &p->ctx->dest, seq, &p->ctx->arena, &row, &attempts);

    if (err != 1)
        return err; /* 0: an operator removed it */
    /* a receipt is awaited only for a row that has left the table */
    if (result->err == POSTBAG_OK)
        return !postbag__receipts_are_on(p->receipts) &&
                       postbag__grouping_deliver(p->grouping, seq)
                   ? POSTBAG_OK
                   : postbag__held_queue_deliver(p->held, seq);
    is_parked = postbag__held_is_parked(&p->ctx->dest, seq);
    if (is_parked < 0)
        return is_parked;
    postbag__describe_refusal(error, result->reason, result->text);
    if (must_park(p, slot, result, is_parked || attempts == 0))
        return is_parked ? POSTBAG_OK
                         : postbag__held_queue_park(p->held, seq, error);
    if (is_final(p, result, attempts + 1))
        return postbag__held_queue_dead_letter(
            p->held, seq, error, may_succeed_later(result));
    return postbag__held_queue_retry(p->held, seq, attempts + 1, error);
}

/* The attempt counts if the row is held for being turned down, or now proves
 * to be the cause.  Other rows are postponed. */
static int turn_down_held(
    const struct puback *p, struct slot *slot, const struct settled *result)
{
    int64_t seq = slot->seq;
    int counts = postbag__held_was_turned_down(&p->ctx->dest, seq);
    int err;

    if (counts == 0) {
        counts = postbag__held_queue_watch(p->held, seq);
        if (counts == 1)
            counts = is_the_cause(p->flow, &p->held->watched);
    }
    if (counts < 0)
        return counts;
    if (!counts)
        return postbag__held_queue_postpone(
            p->held, seq, DB_NORMAL, NULL, postbag__held_postpone);
    err = settle_held(p, slot, result);
    if (err == POSTBAG_OK)
        postbag__held_queue_unwatch(p->held, seq);
    return err;
}

static int apply_to_held(
    const struct puback *p, struct slot *slot, const struct settled *result)
{
    if (is_turned_down(result))
        return turn_down_held(p, slot, result);
    if (!is_judged(result))
        return POSTBAG_OK;
    postbag__held_queue_unwatch(p->held, slot->seq);
    return settle_held(p, slot, result);
}

/* ---- any result ---- */

/* The effects on metrics, poison detection and flow control.  They happen once,
 * however often the write has to be retried. */
static void note_result(const struct puback *p, struct slot *slot,
    const struct settled *result, int64_t now_us)
{
    slot->is_answered = 1;
    if (slot->more == 0) /* a batch logs each of its rows */
        postbag__delivery_log_attempt(p->log, slot, result, now_us);
    postbag__batch_note_result(p->batch, slot, result, now_us);
    if (!slot->is_resend) /* max_attempts bounds those */
        postbag__poison_note_result(
            p->poison, slot, result->err, is_judged(result));
    if (result->err == POSTBAG_OK) {
        postbag__flow_note_puback(p->flow, now_us);
        postbag__probe_note_puback(p->probe, slot);
    } else if (is_turned_down(result)) {
        postbag__flow_note_turned_down(p->flow, result->reason, now_us);
    }
}

/* Records the result for a message with a single row. */
static int apply(
    const struct puback *p, struct slot *slot, const struct settled *result)
{
    int err = postbag__receipts_reserve(p->receipts);

    if (slot->is_resend) {
        postbag__receipts_resent(p->receipts, slot->seq);
        return POSTBAG_OK;
    }
    if (err == POSTBAG_OK && result->err == POSTBAG_OK && slot->is_retained)
        err = postbag__retain_supersede(
            p->held, &p->cursor->lanes[slot->lane], slot);
    /* other errors, such as damage, must not leave the row in flight for ever */
    if (postbag__puback_is_retryable(err) || err == POSTBAG_EFENCED)
        return err;
    if (!slot->is_held)
        return apply_to_log(p, slot, result);
    err = apply_to_held(p, slot, result);
    if (err == POSTBAG_OK && result->err == POSTBAG_OK)
        postbag__receipts_delivered(p->receipts, slot);
    return err;
}

int postbag__puback_apply(
    const struct puback *p, const struct settled *result, int64_t now_us)
{
    struct slot *slot = postbag__flow_answer(p->flow, result->token, now_us);
    int err;

    if (slot == NULL)
        return POSTBAG_OK;
    if (!slot->is_answered)
        note_result(p, slot, result, now_us);
    err = slot->more == 0 ? apply(p, slot, result)
                          : postbag__batch_deliver(p->batch, slot);
    if (!postbag__puback_is_retryable(err))
        postbag__flow_release(p->flow, result->token);
    if (err != POSTBAG_OK && err != POSTBAG_EBUSY)
        postbag__flow_back_off(p->flow, now_us);
    return err;
}
