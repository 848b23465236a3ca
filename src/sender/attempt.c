/* SPDX-License-Identifier: MIT */
/* See attempt.h. */
#include "sender/attempt.h"

#include "base/lesser.h"
#include "outbox/coalesce_store.h"
#include "outbox/held_store.h"
#include "outbox/outbox_store.h"
#include "outbox/oversize.h"
#include "sender/key_order.h"
#include "sender/retain_order.h"

/* After an attempt to move a row to the held queue, whose result is err: end
 * this pass over the lane, and ask for another step at once. */
static int restart_lane(struct attempt *a, int err)
{
    postbag__flow_note_more(a->flow);
    return err == POSTBAG_OK ? ATTEMPT_END_LANE : err;
}

/* ---- a row of the log: coalescing and key order ---- */

static int drop_older_held(struct attempt *a, int lane, const struct entry *e)
{
    struct row row;
    int64_t seq = 0;
    int err;

    while ((err = postbag__coalesce_older_held(&a->ctx->dest, e->seq, &seq)) ==
           1) {
        if (postbag__held_queue_is_pinned(a->held, lane, seq))
            return ATTEMPT_SKIPPED;
        err = postbag__held_fetch(&a->ctx->dest, seq, &a->ctx->arena, &row);
        if (err == 1)
            err = postbag__held_queue_remove(a->held, &seq, 1, "coalesced");
        if (err != POSTBAG_OK)
            return err;
    }
    return err;
}

/* Coalesce the rows that the trigger may not touch: reserved and held ones.
 * Rows of one coalesce value wait for each other like those of a key, so an
 * older value never arrives after a newer one. */
static int coalesce(struct attempt *a, int lane, struct entry *e)
{
    int err = postbag__coalesce_newer(&a->ctx->dest, e->seq);

    if (err == 1) {
        postbag__cursor_settle(a->cursor, lane, e, OUTCOME_REPLACED);
        return ATTEMPT_SETTLED;
    }
    if (err == POSTBAG_OK && a->held->stats.live > 0)
        return drop_older_held(a, lane, e);
    return err;
}

/* With key_order pipelined, dispatch leaves this check to the attempt. */
static int waits_for_key(struct attempt *a, int lane, const struct entry *e)
{
    return a->ctx->is_pipelined &&
           !postbag__key_may_follow(&a->cursor->lanes[lane], e, 1);
}

/* ---- a row of the log that cannot be sent ---- */

static int drop(struct attempt *a, int lane, struct entry *e, enum outcome why)
{
    int err = postbag__cursor_drop(a->cursor, lane, e, why);

    if (err != POSTBAG_OK)
        return err;
    return e->state == ENTRY_SETTLED ? ATTEMPT_END_LANE : ATTEMPT_SKIPPED;
}

/* The row can never be sent; db->fault says why. */
static int dead_letter(struct attempt *a, int lane, struct entry *e)
{
    return restart_lane(a, postbag__held_queue_add(a->held, lane, e, HOLD_DEAD,
                               a->ctx->db->fault.text));
}

/* Called when outbox_held has rejected a copy of the row.  The row has not been
 * read yet, so it may be damaged. */
static int drop_if_damaged(struct attempt *a, int lane, struct entry *e)
{
    struct row row = {0};
    int err = postbag__fetch_unless_oversize(
        &a->ctx->dest, e->seq, &a->ctx->arena, &row);

    if (row.is_damaged)
        return drop(a, lane, e, OUTCOME_DAMAGED);
    return err == POSTBAG_OK ? POSTBAG_EINVAL : err;
}

/* ---- sending a row of the log ---- */

/* The row has passed all checks, and leaves in a message of its own. */
static int send_log_row(
    struct attempt *a, const struct turn *t, struct entry *e, struct row *row)
{
    int err = postbag__cursor_sync(a->cursor, t->lane, e->seq);

    row->retain = row->retain && !e->is_outdated;
    if (err == POSTBAG_OK && row->retain)
        err = postbag__retain_check(a->cursor, row, e->turned_down != 0);
    if (err == POSTBAG_OK)
        err = postbag__transmit_row(a->transmit, t, row, 0, 0);
    if (err == POSTBAG_OK) {
        e->batch = 0;
        e->state = ENTRY_FLYING;
        return ATTEMPT_SENT;
    }
    return err;
}

/* Reads ahead as far as the window has room.  A batch reads its own rows. */
static int fetch(struct attempt *a, int lane, int64_t seq, struct row *out)
{
    int64_t room = (int64_t)a->flow->allowed - a->flow->window.used;
    struct row_range range = {.lane = lane,
        .seq = seq,
        .upto = lesser(a->cursor->lanes[lane].sent_hi, seq + room - 1)};

    if (a->ctx->config->batch_max > 1)
        range.upto = seq;
    return postbag__read_ahead_fetch(
        &a->read_ahead, &a->ctx->dest, range, &a->ctx->arena, out);
}

/* Reads the row, and makes the checks that need its content. */
static int fetch_and_send(
    struct attempt *a, const struct turn *t, struct entry *e)
{
    struct row row;
    int may_batch = 0;
    int result = fetch(a, t->lane, e->seq, &row);

    if (result == POSTBAG_EINVAL)
        return dead_letter(a, t->lane, e);
    if (result == POSTBAG_ENOTFOUND) { /* dropped before it was reserved */
        postbag__cursor_settle(a->cursor, t->lane, e, OUTCOME_GONE);
        return ATTEMPT_SETTLED;
    }
    if (row.is_damaged)
        return drop(a, t->lane, e, OUTCOME_DAMAGED);
    if (result != POSTBAG_OK)
        return result;
    result = expiry_is_discarded(a->expiry, e->seq);
    if (result != 0)
        return result < 0 ? result : drop(a, t->lane, e, OUTCOME_DISCARDED);
    if (postbag__expiry_left_ms(a->expiry, &row, t->now_us) == 0)
        return drop(a, t->lane, e, OUTCOME_EXPIRED);
    if (a->ctx->is_pipelined)
        postbag__key_note_topic(e, &row);
    if (waits_for_key(a, t->lane, e) ||
        postbag__retain_must_wait(&a->flow->window, &row))
        return ATTEMPT_SKIPPED;
    if (!postbag__receipts_admit(a->receipts, t->lane, &row))
        return ATTEMPT_END_LANE;
    result = postbag__retry_admit(a->retry, t->lane, e, &row, &may_batch);
    if (result == ATTEMPT_PROCEED && may_batch)
        result = postbag__batch_send(a->batch, t, e, &row);
    if (result == ATTEMPT_PROCEED)
        result = send_log_row(a, t, e, &row);
    if (result >= 0)
        return result;
    if (postbag__flow_defers(a->flow, t, result))
        return ATTEMPT_END_STEP;
    return result == POSTBAG_EINVAL ? dead_letter(a, t->lane, e) : result;
}

/* First the checks that need only the row's entry in the look-ahead. */
int postbag__attempt_log_row(
    struct attempt *a, const struct turn *t, struct entry *e)
{
    int result;

    if (waits_for_key(a, t->lane, e))
        return ATTEMPT_SKIPPED;
    if (!postbag__held_queue_has_room(a->held, t->lane, e))
        return ATTEMPT_END_LANE;
    result = postbag__flow_admit(
        a->flow, t, postbag__batch_bytes(a->batch, t->lane, e), 0);
    if (result == ATTEMPT_PROCEED)
        result = postbag__cursor_reserve(a->cursor, t->lane, e->seq);
    if (result == ATTEMPT_PROCEED && e->coalesces)
        result = coalesce(a, t->lane, e);
    if (result == ATTEMPT_PROCEED)
        result = postbag__retry_check_entry(a->retry, t->lane, e);
    if (result == POSTBAG_EINVAL)
        return drop_if_damaged(a, t->lane, e);
    return result == ATTEMPT_PROCEED ? fetch_and_send(a, t, e) : result;
}

/* ---- a held row ---- */

static int drop_held(struct attempt *a, int64_t seq, const char *reason)
{
    int err = postbag__held_queue_remove(a->held, &seq, 1, reason);

    return err == POSTBAG_OK ? ATTEMPT_SETTLED : err;
}

static int send_held(struct attempt *a, const struct turn *t, struct row *row)
{
    int is_alone = 0;
    int err;

    if (!postbag__receipts_admit(a->receipts, t->lane, row))
        return ATTEMPT_END_LANE;
    err = postbag__retry_admit_held(a->retry, t, row, &is_alone);
    if (err > 0)
        return err;
    if (err == POSTBAG_OK && row->retain)
        err = postbag__retain_check(a->cursor, row, 1);
    if (err == POSTBAG_OK)
        err = postbag__transmit_row(a->transmit, t, row, 1, is_alone);
    if (err == POSTBAG_OK)
        return ATTEMPT_SENT;
    if (postbag__flow_defers(a->flow, t, err))
        return ATTEMPT_END_STEP;
    if (err != POSTBAG_EINVAL)
        return err;
    return restart_lane(a, postbag__held_queue_dead_letter(
                               a->held, row->seq, a->ctx->db->fault.text, 0));
}

int postbag__attempt_held_row(
    struct attempt *a, const struct turn *t, struct row *row)
{
    int is_replaced = 0;
    int is_discarded;

    if (row->is_damaged)
        return drop_held(a, row->seq, "damaged");
    if (postbag__held_queue_is_pinned(a->held, t->lane, row->seq) ||
        postbag__retain_must_wait(&a->flow->window, row))
        return ATTEMPT_SKIPPED;
    is_discarded = expiry_is_discarded(a->expiry, row->seq);
    if (is_discarded != 0)
        return is_discarded < 0 ? is_discarded
                                : drop_held(a, row->seq, "discarded");
    if (postbag__expiry_left_ms(a->expiry, row, t->now_us) == 0)
        return drop_held(a, row->seq, "ttl");
    if (row->coalesces)
        is_replaced =
            postbag__coalesce_newer_than_held(&a->ctx->dest, row->seq);
    if (is_replaced < 0)
        return is_replaced;
    return is_replaced ? drop_held(a, row->seq, "coalesced")
                       : send_held(a, t, row);
}
