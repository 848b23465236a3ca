/* SPDX-License-Identifier: MIT */
/* See puback.h. */
#include "sender/puback.h"

#include "outbox/lane.h"
#include "sender/retain_order.h"
#include "sender/window.h"

/* Returns 1 if storing a result should be tried again after the error `err`.  That
 * includes EIO, although the failed COMMIT may have taken effect: storing the same
 * result twice is harmless. */
int postbag__puback_is_retryable(int err)
{
    return err == POSTBAG_EBUSY || err == POSTBAG_ENOSPC ||
           err == POSTBAG_EIO || err == POSTBAG_ENOMEM;
}

static int apply_to_log(
    struct sender *s, struct slot *slot, const struct settled *result)
{
    struct entry *e =
        postbag__lane_find(&s->cursor.lanes[slot->lane], slot->seq);
    int is_flying = e != NULL && e->state == ENTRY_FLYING;
    int err;

    if (result->err == POSTBAG_OK && is_flying) {
        postbag__cursor_settle(&s->cursor, slot->lane, e, OUTCOME_DELIVERED);
        postbag__receipts_delivered(&s->receipts, slot);
    }
    if (result->err == POSTBAG_OK)
        return POSTBAG_OK;
    err = postbag__retry_record(&s->retry, slot, result);
    if (err != POSTBAG_OK && !postbag__puback_is_retryable(err) && is_flying)
        e->state = ENTRY_READY;
    return err;
}

/* Updates the metrics, flow control and the search for suspects with this result.
 * This runs once per result, even if storing the result has to be retried. */
static void note_result(struct sender *s, struct slot *slot,
    const struct settled *result, int64_t now_us)
{
    slot->is_answered = 1;
    /* For a batch, postbag__batch_note_result logs each row. */
    if (!slot_is_batch(slot))
        postbag__delivery_log_attempt(&s->log, slot, result, now_us);
    postbag__batch_note_result(&s->batch, slot, result, now_us);
    postbag__retry_note_result(&s->retry, slot, result, now_us);
    if (result->err == POSTBAG_OK)
        postbag__flow_note_puback(&s->flow, now_us);
}

/* Records the result of sending a single row, as opposed to a batch. */
static int apply(
    struct sender *s, struct slot *slot, const struct settled *result)
{
    int err = postbag__receipts_reserve(&s->receipts);

    if (slot->is_resend) {
        postbag__receipts_resent(&s->receipts, slot, result->err == POSTBAG_OK);
        return POSTBAG_OK;
    }
    if (err == POSTBAG_OK && result->err == POSTBAG_OK && slot->is_retained)
        err = postbag__retain_supersede(
            &s->held, &s->cursor.lanes[slot->lane], slot);
    /* Return the error only if a retry may cure it, or if the lease is lost.
     * Ignore any other error, such as damage: it would recur at every attempt, and
     * the row would never be settled. */
    if (postbag__puback_is_retryable(err) || err == POSTBAG_EFENCED)
        return err;
    if (!slot->is_held)
        return apply_to_log(s, slot, result);
    err = postbag__retry_record(&s->retry, slot, result);
    if (err == POSTBAG_OK && result->err == POSTBAG_OK)
        postbag__receipts_delivered(&s->receipts, slot);
    return err;
}

int postbag__puback_apply(
    struct sender *s, const struct settled *result, int64_t now_us)
{
    struct slot *slot = postbag__flow_answer(&s->flow, result->token, now_us);
    int err;

    if (slot == NULL)
        return POSTBAG_OK;
    if (!slot->is_answered)
        note_result(s, slot, result, now_us);
    err = slot_is_batch(slot) ? postbag__batch_deliver(&s->batch, slot)
                              : apply(s, slot, result);
    if (!postbag__puback_is_retryable(err))
        postbag__flow_release(&s->flow, result->token);
    if (err != POSTBAG_OK && err != POSTBAG_EBUSY)
        postbag__flow_back_off(&s->flow, now_us);
    return err;
}
