/* SPDX-License-Identifier: MIT */
/* Updates the state of each unconfirmed row after the broker's PUBACK, and after the back
 * end's answer. */
#include "base/lesser.h"
#include "base/log.h"
#include "sender/receipts/parts.h"
#include "sender/receipts/receipts.h"
#include "sender/strikes.h"

/* An answer's word on the order of keys holds this long.  The fleet may get shared workers
 * while the gateway is idle. */
enum { ORDER_HOLDS_US = 60 * 1000 * 1000 };

/* ---- rows that the broker has accepted ---- */

int postbag__receipts_reserve(struct receipts *r)
{
    return r->is_on ? postbag__receipts_reserve_row(r) : POSTBAG_OK;
}

/* Returns 1 if the row in `slot` was sent before the resend of its predecessor.  The back
 * end has then ignored it. */
static int came_too_early(
    const struct receipts *r, const struct slot *slot, uint32_t chain)
{
    const struct window *w = &r->flow->window;
    const struct receipt *before =
        postbag__unconfirmed_before(&r->list, slot->seq, slot->lane, chain);

    if (before == NULL || before->state != RECEIPT_RESENDING)
        return before != NULL && before->state == RECEIPT_LOST;
    for (uint32_t i = 0; i < w->size; i++)
        if (w->slots[i].used && w->slots[i].seq == before->seq)
            return w->slots[i].nth > slot->nth;
    return 0;
}

void postbag__receipts_delivered(struct receipts *r, const struct slot *slot)
{
    uint32_t chain = slot->is_chained ? slot->key : 0;
    int64_t now_us;

    /* A row from the log is added to r->list only if it needs a receipt.
     *
     * A held row is added even if it needs none, because a trigger copies every
     * delivered held row to outbox_owed.  Listing the row as RECEIPT_DONE makes the
     * next save delete that unneeded copy. */
    if (slot->is_held ? !r->is_on : !slot->needs_receipt)
        return;
    now_us = sender_now_us(r->ctx);
    if (slot->needs_receipt)
        r->delivered_us = now_us;
    postbag__unconfirmed_add(
        &r->list, &(struct receipt){.seq = slot->seq,
                      .due_us = now_us + interval_us(r),
                      .bytes = slot->bytes,
                      .weight = weight_of(r, slot->bytes),
                      .chain = chain,
                      .lane = slot->lane,
                      .state = !slot->needs_receipt             ? RECEIPT_DONE
                               : came_too_early(r, slot, chain) ? RECEIPT_LOST
                                                                : RECEIPT_SENT,
                      .is_owed = slot->is_held != 0,
                      .is_delayed = slot->is_held && !slot->is_replay_copy,
                      .is_bundled = slot->is_bundle != 0,
                      .coalesces = slot->coalesces != 0});
}

/* ---- bundles ---- */

enum bundle_use postbag__receipts_bundle_use(
    const struct receipts *r, int64_t now_us)
{
    const struct question *q = &r->question;

    if (!r->is_on || !sender_uses_bundles(r->ctx) || q->lacks_bundles ||
        !strikes_allow(&r->lost_bundles, now_us))
        return BUNDLES_OFF;
    if (!q->keeps_order)
        return BUNDLES_SHARED;
    return q->ordered_us != 0 && now_us - q->ordered_us <= ORDER_HOLDS_US
               ? BUNDLES_PIPELINED
               : BUNDLES_STRICT;
}

/* On MQTT 3.1.1, this is the only sign of a forbidden bundle_topic. */
static void note_lost_bundle(struct receipts *r, int64_t seq, int64_t now_us)
{
    const struct strike failure = {
        .mark = seq, .newest = r->cursor->lanes[0].begun};

    if (postbag__strikes_add(&r->lost_bundles, failure, now_us))
        postbag__log(r->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "bundles are paused: the back end receives none on %s",
            r->ctx->config->bundle_topic);
}

/* ---- answers ---- */

/* Marks a row as missing at the back end, and sets when to ask about it again.  The
 * wait doubles with each resend, so that brief congestion does not use up the row's
 * attempts. */
static void note_missing(
    const struct receipts *r, struct receipt *row, int64_t now_us)
{
    int resends = row->is_loaded ? 0 : row->resends;
    int64_t wait_us = (int64_t)RECEIPT_GRACE_US << lesser(resends, 20);

    row->state = RECEIPT_MISSING;
    row->due_us = now_us + lesser(wait_us, interval_us(r));
    row->has_unsaved_attempt =
        resends > 0 && postbag__unconfirmed_after(&r->list, row) != NULL;
}

/* Call this when a second answer lacks the row.  Returns the row's weight if its loss is
 * a sign of congestion, and otherwise 0. */
static uint32_t note_missing_again(
    struct receipts *r, struct receipt *row, int is_catching_up, int64_t now_us)
{
    row->due_us = now_us + RECEIPT_GRACE_US;
    if (is_catching_up)
        return 0;
    row->state = RECEIPT_LOST;
    if (row->is_bundled)
        note_lost_bundle(r, row->seq, now_us);
    /* An old loss, as after a restore, is no such sign. */
    return row->is_loaded ? 0 : row->weight;
}

/* Returns 1 if the back end may have got this row only after a whole receipt_window of later
 * ones.  A backup can then lack it, although its first delivery is too old for the resend
 * after a restore.  An earlier relay may have resent a loaded row.  That is not assumed of
 * one whose receipt was taken back, or it would hold for all.  An error counts as a yes.
 *
 * Skipped rows take no place in the window, and outbox_lost may forget their seqs.  So before
 * such a row, any row can be late.  The seqs alone decide that, since counting the later rows
 * for each row of a backlog would take too long. */
static int is_late(const struct receipts *r, const struct receipt *row)
{
    const struct dest *d = &r->ctx->dest;
    const struct lane *lane = &r->cursor->lanes[row->lane];
    uint32_t window = r->ctx->config->receipt_window;

    if (lane->saved - row->seq < window)
        return 0;
    if (lane->skipped > row->seq)
        return postbag__receipt_is_overtaken(d, row->lane, row->seq, 0) != 0;
    return (row->is_delayed ||
               (row->is_loaded && postbag__receipt_was_taken_back(
                                      d, row->lane, row->seq) != 1)) &&
           postbag__receipt_is_overtaken(d, row->lane, row->seq, window) != 0;
}

/* Returns the row's weight. */
static uint32_t note_confirmed(struct receipts *r, struct receipt *row)
{
    int64_t *late = &r->lanes[row->lane].late;

    if ((*late == 0 || row->seq < *late) && is_late(r, row))
        *late = row->seq;
    if (row->is_bundled)
        strikes_clear(&r->lost_bundles);
    row->state = RECEIPT_DONE;
    r->unsaved_extra += row->weight - 1;
    return row->weight;
}

/* A server that has stored a row without its predecessors does not wait for them.  They
 * leave the chain, so that their resends take no other rows along. */
static void unchain_overtaken(
    struct receipts *r, const struct receipt *stored, int follows_gap)
{
    struct receipt *row;

    if (!follows_gap)
        return;
    for (int64_t seq = stored->seq;
         (row = postbag__unconfirmed_before(
              &r->list, seq, stored->lane, stored->chain)) != NULL;
         seq = row->seq)
        row->chain = 0;
}

/* Sets when the answer that has just arrived is saved.  may_share is set if receipt_s has
 * delayed its question, and each of its rows has arrived at the first attempt. */
static void plan_answer_save(struct receipts *r, int may_share, int64_t now_us)
{
    if (!may_share) {
        /* A row's confirmation can be saved only after its lane's cursor has been saved
         * past that row.  So wait as long as the cursor does. */
        r->save_us = now_us + postbag__cursor_delay_us(r->cursor);
    } else if (!r->is_save_shared) {
        r->save_us = now_us + interval_us(r);
        r->answer_writes = count_writes(r);
    }
    r->is_save_shared = may_share;
}

void postbag__receipts_apply_answer(struct receipts *r, int64_t now_us)
{
    uint32_t confirmed[POSTBAG__LANES] = {0};
    uint32_t lost[POSTBAG__LANES] = {0};
    int was_full = !postbag__receipts_have_room(r, 0, 0);
    int is_catching_up = 0;
    int has_gap = 0;
    int may_share = r->was_ask_delayed;

    for (size_t i = 0; i < r->list.count; i++) {
        struct receipt *row = &r->list.rows[i];
        int is_due = row->due_us <= r->question.opened_us;

        if (!row->is_asked)
            continue;
        row->is_asked = 0;
        may_share &= row->is_confirmed && row->state == RECEIPT_SENT &&
                     row->resends == 0 && !row->is_owed && !row->is_loaded;
        has_gap |= !row->is_confirmed;
        if (row->is_confirmed) {
            unchain_overtaken(r, row, has_gap);
            is_catching_up |= row->state != RECEIPT_SENT;
            confirmed[row->lane] += note_confirmed(r, row);
        } else if (row->seq > r->question.upto) {
            /* The relay may have repeated the question in a shorter form that omits
             * this row.  The answer may be to that shorter question, so it does not
             * prove that this row is missing. */
            continue;
        } else if (row->state == RECEIPT_SENT) {
            note_missing(r, row, now_us);
        } else if (row->is_waiting) {
            /* The answer may have ended the wait, so resend.c looks again. */
            row->state = RECEIPT_LOST;
        } else if (row->state == RECEIPT_MISSING && is_due) {
            lost[row->lane] +=
                note_missing_again(r, row, is_catching_up, now_us);
        }
    }
    postbag__unconfirmed_update(&r->list);
    for (int i = 0; i < POSTBAG__LANES; i++)
        postbag__receipts_adapt_window(r, i, confirmed[i], lost[i],
            i == 0 && r->has_filled_window && r->question.pause_ms <= 0);
    r->has_filled_window = 0;
    postbag__pace_adapt(
        r, confirmed[0], was_full || r->list.lanes[0].lost > 0, now_us);
    postbag__time_question_learn(
        &r->time_question, r->question.time_ms, r->question.opened_us);
    /* The relay asks for receipts early if nothing has been delivered for a while.
     * Restart that timer, so that the time spent waiting for this answer does not
     * count. */
    r->delivered_us = now_us;
    plan_answer_save(r, may_share, now_us);
}
