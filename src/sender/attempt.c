/* SPDX-License-Identifier: MIT */
/* See attempt.h. */
#include "sender/attempt.h"

#include <assert.h>

#include "base/lesser.h"
#include "outbox/coalesce_store.h"
#include "outbox/held_store.h"
#include "outbox/outbox_store.h"
#include "outbox/oversize.h"
#include "sender/key_order.h"
#include "sender/retain_order.h"

/* Call after trying to move a row to the held queue; `err` is the result.  Ends
 * the lane's sends in this step, and asks for another step at once. */
static int restart_lane(struct sender *s, int err)
{
    postbag__flow_note_more(&s->flow);
    return err == POSTBAG_OK ? ATTEMPT_END_LANE : err;
}

/* ---- a row of the log: coalescing and key order ---- */

/* Drops the older held rows that the row `e` replaces by coalescing.  Returns an
 * attempt_result or an error.
 *
 * In two cases a held row cannot be dropped yet, and `e` must wait:
 * - The held row was sent, and its result is not stored yet.
 * - The saved cursor has not passed the held row.  If the row were dropped, the
 *   relay would find it in the log again after a crash, and count it twice. */
static int drop_older_held(struct sender *s, int lane, const struct entry *e)
{
    struct row row;
    int64_t seq = 0;
    int found;

    while ((found = postbag__coalesce_older_held(&s->ctx.dest, e->seq, &seq)) ==
           1) {
        int err;

        if (postbag__held_queue_is_pinned(&s->held, lane, seq)) {
            (void)postbag__held_queue_await(&s->held, lane, e);
            return ATTEMPT_SKIPPED;
        }
        found = postbag__held_fetch(&s->ctx.dest, seq, &s->ctx.arena, &row);
        err = found == 1
                  ? postbag__held_queue_remove(&s->held, &seq, 1, "coalesced")
                  : found;
        if (err != POSTBAG_OK)
            return err;
    }
    return found;
}

/*
 * Applies coalescing just before the row `e` is sent.  This is needed because
 * the outbox's SQL trigger does not drop reserved or held rows.
 *
 * If a newer row replaces `e`, then `e` is dropped.  Otherwise the held rows
 * that `e` replaces are dropped.  Rows with the same `coalesce` value are sent in
 * order, so an older one never arrives after a newer one.
 */
static int coalesce(struct sender *s, int lane, struct entry *e)
{
    int is_replaced = postbag__coalesce_newer(&s->ctx.dest, e->seq);

    if (is_replaced < 0)
        return is_replaced;
    if (is_replaced) {
        postbag__cursor_settle(&s->cursor, lane, e, OUTCOME_REPLACED);
        return ATTEMPT_SETTLED;
    }
    return s->held.stats.live > 0 ? drop_older_held(s, lane, e)
                                  : ATTEMPT_PROCEED;
}

/* Returns 1 if the row must wait for an older row with the same key.  The check is
 * needed only with pipelining.  In strict order, dispatch.c has already
 * made it. */
static int waits_for_key(struct sender *s, int lane, const struct entry *e)
{
    enum key_order order = postbag__batch_key_order(&s->batch, lane);

    return order != KEY_STRICT &&
           !postbag__key_may_follow(&s->cursor.lanes[lane], e, order);
}

/* ---- a row of the log that cannot be sent ---- */

static int drop(struct sender *s, int lane, struct entry *e, enum outcome why)
{
    int err = postbag__cursor_drop(&s->cursor, lane, e, why);

    if (err != POSTBAG_OK)
        return err;
    return e->state == ENTRY_SETTLED ? ATTEMPT_END_LANE : ATTEMPT_SKIPPED;
}

/* Makes a dead letter of a row that can never be sent.  db->fault has the reason.
 *
 * Only EINVAL from reading or transmitting the row shows that.  A write returns EINVAL too,
 * if an application's trigger refuses it. */
static int dead_letter(struct sender *s, int lane, struct entry *e)
{
    return restart_lane(s, postbag__held_queue_add(&s->held, lane, e, HOLD_DEAD,
                               s->ctx.db->fault.text));
}

/* Called when the row could not be copied to outbox_held.  The cause may be
 * damage, so this reads the row, and drops it if it is damaged. */
static int drop_if_damaged(struct sender *s, int lane, struct entry *e)
{
    struct row row = {0};
    int err = postbag__fetch_unless_oversize(
        &s->ctx.dest, e->seq, &s->ctx.arena, &row);

    if (row.is_damaged)
        return drop(s, lane, e, OUTCOME_DAMAGED);
    return err == POSTBAG_OK ? POSTBAG_EINVAL : err;
}

/* ---- sending a row of the log ---- */

static int transmit_log_row(struct sender *s, const struct turn *t,
    struct entry *e, const struct row *row)
{
    int err = postbag__transmit_row(&s->transmit, t, row, 0, 0);

    if (err != POSTBAG_OK)
        return err == POSTBAG_EINVAL ? dead_letter(s, t->lane, e) : err;
    e->batch = 0;
    e->state = ENTRY_FLYING;
    return ATTEMPT_SENT;
}

/* Sends one row alone, not in a batch.  The row has passed all checks. */
static int send_log_row(
    struct sender *s, const struct turn *t, struct entry *e, struct row *row)
{
    /* A row that could not be bundled takes its own topic, and so follows no bundle. */
    if (row->is_bundled) {
        row->is_bundled = 0;
        postbag__key_note_topic(e, row);
        if (waits_for_key(s, t->lane, e))
            return ATTEMPT_SKIPPED;
    }
    int err = postbag__cursor_sync(&s->cursor, t->lane, e->seq);

    assert(postbag__key_may_follow(&s->cursor.lanes[t->lane], e,
        postbag__batch_key_order(&s->batch, t->lane)));
    assert(e->seq <= s->cursor.lanes[t->lane].sent_hi);
    assert(!postbag__marks_are_unsaved(&s->cursor.marks));
    row->retain = row->retain && !e->is_outdated;
    if (err == POSTBAG_OK && row->retain)
        err = postbag__retain_check(&s->cursor, row, e->turned_down != 0);
    return err == POSTBAG_OK ? transmit_log_row(s, t, e, row) : err;
}

/* Reads the row into *out.  If batching is off, it also reads the following rows in
 * advance, as many as the send window has room for.  If batching is on, batch.c
 * reads those rows instead. */
static int fetch(struct sender *s, int lane, int64_t seq, struct row *out)
{
    int64_t room =
        (int64_t)postbag__flow_slots(&s->flow, lane) - s->flow.window.used;
    struct row_range range = {.lane = lane,
        .seq = seq,
        .upto = lesser(s->cursor.lanes[lane].sent_hi, seq + room - 1)};

    if (s->ctx.config->batch_max > 1)
        range.upto = seq;
    return postbag__read_ahead_fetch(
        &s->read_ahead, &s->ctx.dest, range, &s->ctx.arena, out);
}

/* Reads the row, and makes the checks that need its content. */
static int fetch_and_send(
    struct sender *s, const struct turn *t, struct entry *e)
{
    struct row row;
    int may_batch = 0;
    int is_discarded;
    int result;
    int err = fetch(s, t->lane, e->seq, &row);

    if (err == POSTBAG_EINVAL)
        return dead_letter(s, t->lane, e);
    if (err == POSTBAG_ENOTFOUND) {
        /* The row was dropped before the relay reserved it. */
        postbag__cursor_settle(&s->cursor, t->lane, e, OUTCOME_GONE);
        return ATTEMPT_SETTLED;
    }
    if (row.is_damaged)
        return drop(s, t->lane, e, OUTCOME_DAMAGED);
    if (err != POSTBAG_OK)
        return err;
    is_discarded = expiry_is_discarded(&s->expiry, e->seq);
    if (is_discarded < 0)
        return is_discarded;
    if (is_discarded)
        return drop(s, t->lane, e, OUTCOME_DISCARDED);
    if (postbag__expiry_left_ms(&s->expiry, &row, t->now_us) == 0)
        return drop(s, t->lane, e, OUTCOME_EXPIRED);
    postbag__batch_classify(&s->batch, e, &row);
    if (waits_for_key(s, t->lane, e) ||
        postbag__retain_must_wait(&s->flow.window, &row))
        return ATTEMPT_SKIPPED;
    if (!postbag__receipts_admit(&s->receipts, t->lane, &row))
        return ATTEMPT_END_LANE;
    result = postbag__receipts_await_time(&s->receipts, &row);
    if (result != ATTEMPT_PROCEED)
        return result;
    postbag__receipts_chain(&s->receipts, &row);
    e->is_chained = row.is_chained != 0;
    result = postbag__retry_admit(&s->retry, t->lane, e, &row, &may_batch);
    if (result == ATTEMPT_PROCEED && may_batch)
        result = postbag__batch_send(&s->batch, t, e, &row);
    if (result == ATTEMPT_PROCEED)
        result = send_log_row(s, t, e, &row);
    return result < 0 && postbag__flow_defers(&s->flow, t, result)
               ? ATTEMPT_END_STEP
               : result;
}

/* Tries to send a row of the log.  It first makes the checks that need only the
 * in-memory entry `e`, and reads the row from the database only if they pass. */
int postbag__attempt_log_row(
    struct sender *s, const struct turn *t, struct entry *e)
{
    int result;

    assert(e->state == ENTRY_READY);
    if (waits_for_key(s, t->lane, e))
        return ATTEMPT_SKIPPED;
    if (!postbag__held_queue_has_room(&s->held, t->lane, e))
        return ATTEMPT_END_LANE;
    result = postbag__flow_admit(
        &s->flow, t, postbag__batch_bytes(&s->batch, t->lane, e), 0);
    if (result == ATTEMPT_PROCEED)
        result = postbag__cursor_reserve(&s->cursor, t->lane, e->seq);
    if (result == ATTEMPT_PROCEED && e->coalesces)
        result = coalesce(s, t->lane, e);
    if (result == ATTEMPT_PROCEED)
        result = postbag__retry_check_entry(&s->retry, t->lane, e);
    if (result == POSTBAG_EINVAL)
        return drop_if_damaged(s, t->lane, e);
    return result == ATTEMPT_PROCEED ? fetch_and_send(s, t, e) : result;
}

/* ---- a held row ---- */

/* Once a group of rows has ended, the lane pauses until the group is removed. */
static int drop_held(
    struct sender *s, int lane, const struct row *row, const char *reason)
{
    int err = postbag__held_queue_end(&s->held,
        (struct ended_row){.seq = row->seq,
            .loss = reason,
            .key = row->key != NULL ? postbag__outbox_hash(row->key) : 0,
            .lane = (uint8_t)lane});

    if (err != POSTBAG_OK)
        return err;
    return postbag__held_queue_has_group(&s->held) ? ATTEMPT_END_LANE
                                                   : ATTEMPT_SETTLED;
}

static int drop_damaged_held(struct sender *s, int64_t seq)
{
    int err = postbag__held_queue_remove(&s->held, &seq, 1, "damaged");

    return err == POSTBAG_OK ? ATTEMPT_SETTLED : err;
}

static int transmit_held(
    struct sender *s, const struct turn *t, const struct row *row, int is_alone)
{
    int err = postbag__transmit_row(&s->transmit, t, row, 1, is_alone);

    if (err != POSTBAG_EINVAL)
        return err == POSTBAG_OK ? ATTEMPT_SENT : err;
    return restart_lane(s, postbag__held_queue_dead_letter(
                               &s->held, row->seq, s->ctx.db->fault.text, 0));
}

static int send_held(struct sender *s, const struct turn *t, struct row *row)
{
    int is_alone = 0;
    int admission;
    int err;

    if (!postbag__held_queue_may_send(&s->held) ||
        !postbag__receipts_admit(&s->receipts, t->lane, row))
        return ATTEMPT_END_LANE;
    admission = postbag__receipts_await_time(&s->receipts, row);
    if (admission != ATTEMPT_PROCEED)
        return admission;
    admission = postbag__retry_admit_held(&s->retry, t, row, &is_alone);
    if (admission > ATTEMPT_PROCEED)
        return admission;
    err = admission; /* an admission error is handled below like a send error */
    assert(err != POSTBAG_OK || !postbag__marks_are_unsaved(&s->cursor.marks));
    if (err == POSTBAG_OK && row->retain)
        err = postbag__retain_check(&s->cursor, row, 1);
    postbag__receipts_chain(&s->receipts, row);
    int result = err == POSTBAG_OK ? transmit_held(s, t, row, is_alone) : err;

    return result < 0 && postbag__flow_defers(&s->flow, t, result)
               ? ATTEMPT_END_STEP
               : result;
}

int postbag__attempt_held_row(
    struct sender *s, const struct turn *t, struct row *row)
{
    int is_replaced = 0;
    int is_discarded;

    if (row->is_damaged)
        return drop_damaged_held(s, row->seq);
    if (postbag__held_queue_is_pinned(&s->held, t->lane, row->seq) ||
        postbag__retain_must_wait(&s->flow.window, row))
        return ATTEMPT_SKIPPED;
    is_discarded = expiry_is_discarded(&s->expiry, row->seq);
    if (is_discarded != 0)
        return is_discarded < 0 ? is_discarded
                                : drop_held(s, t->lane, row, "discarded");
    if (postbag__expiry_left_ms(&s->expiry, row, t->now_us) == 0)
        return drop_held(s, t->lane, row, "ttl");
    if (row->coalesces)
        is_replaced = postbag__coalesce_newer_than_held(&s->ctx.dest, row->seq);
    if (is_replaced < 0)
        return is_replaced;
    return is_replaced ? drop_held(s, t->lane, row, "coalesced")
                       : send_held(s, t, row);
}
