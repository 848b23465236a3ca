/* SPDX-License-Identifier: MIT */
/* Loads the unconfirmed rows and the options when a relay takes the lease, and forgets
 * them when it loses the lease. */
#include <string.h>

#include "base/config.h"
#include "base/error.h"
#include "base/lesser.h"
#include "base/mem.h"
#include "base/moment.h"
#include "outbox/limit_store.h"
#include "outbox/outbox_store.h"
#include "sender/receipts/parts.h"
#include "sender/receipts/receipts.h"
#include "sender/receipts/setup.h"
#include "sender/retry/retry.h"

enum {
    UNIT_BYTES = 4096,
    /* The most unconfirmed rows of a lane that are read into RAM at a time.  It
     * equals the largest receipt_window. */
    READ_ROWS = 10000
};

int postbag__receipts_reserve_row(struct receipts *r)
{
    if (postbag__unconfirmed_reserve(&r->list) == POSTBAG_OK)
        return POSTBAG_OK;
    return postbag__fail(
        &r->ctx->db->fault, POSTBAG_ENOMEM, "no memory for receipts");
}

/* Estimates when an earlier relay first asked for this row's receipt.  That time is
 * not stored.  Without an estimate, each restart would reset the waiting time, and
 * an overdue receipt might never be reported.
 *
 * The estimate is the time of the put plus batch_wait_ms and receipt_s.  Returns 0
 * if that time is still in the future. */
static int64_t assume_asked_us(const struct receipts *r, const struct row *row)
{
    const struct sender_context *ctx = r->ctx;
    int64_t now_us = sender_now_us(ctx);
    const struct moment now =
        postbag__moment_at(ctx->port, ctx->lease->boot, now_us);
    int64_t late_ms = postbag__row_waited_ms(row, &now) -
                      ctx->config->batch_wait_ms - interval_us(r) / 1000;

    return late_ms > 0 ? now_us - lesser(late_ms, INT64_MAX / 2000) * 1000 : 0;
}

/* Returns the chain (order.c) of a row that an earlier relay has delivered, or 0.  A row
 * that was confirmed once is in none, since the back end may have forgotten its number. */
static uint32_t stored_chain(const struct receipts *r, const struct row *row)
{
    if (row->key == NULL || row->ttl_ms > 0 ||
        postbag__receipt_was_taken_back(
            &r->ctx->dest, row->priority, row->seq) == 1)
        return 0;
    return postbag__outbox_hash(row->key);
}

/* A relay that runs only briefly must also give up a row that holds up its key.  So an owed
 * row starts as exhausted if its stored attempts are used up.  They may include its failures
 * before the delivery, and the delivery itself, which alone must not use them up.  A suspect
 * can fail more often than max_attempts allows: SUSPICION_FAILURES times, and once more if it
 * is then parked. */
static uint16_t stored_resends(const struct receipts *r, int64_t seq)
{
    uint32_t most = max_attempts_of(r->ctx->config->max_attempts);
    int64_t failures = greater(most, SUSPICION_FAILURES + 1);

    return postbag__receipt_attempts(&r->ctx->dest, seq) > failures + 1
               ? (uint16_t)lesser(most, UINT16_MAX)
               : 0;
}

static int add_stored(struct receipts *r, const struct row *row, int is_owed)
{
    uint32_t chain = stored_chain(r, row);
    const struct receipt entry = {.seq = row->seq,
        .asked_us = assume_asked_us(r, row),
        .bytes = postbag__row_bytes(row),
        .weight = weight_of(r, postbag__row_bytes(row)),
        .chain = chain,
        .resends = is_owed && chain != 0 ? stored_resends(r, row->seq) : 0,
        .lane = (uint8_t)row->priority,
        .is_owed = is_owed != 0,
        .is_loaded = 1,
        .coalesces = row->coalesces != 0};
    int err = postbag__receipts_reserve_row(r);

    if (err == POSTBAG_OK)
        postbag__unconfirmed_add(&r->list, &entry);
    return err;
}

static int add_owed(void *arg, const struct row *row)
{
    return add_stored(arg, row, 1);
}

static int add_from_log(void *arg, const struct row *row)
{
    struct receipts *r = arg;
    int err;

    if (r->list.lanes[row->priority].all >= READ_ROWS &&
        r->list.count >= READ_ROWS)
        return 1;
    err = add_stored(r, row, 0);
    if (err == POSTBAG_OK)
        r->lanes[row->priority].read = row->seq;
    return err;
}

int postbag__receipts_read_log(struct receipts *r)
{
    for (int i = 0; i < POSTBAG__LANES; i++) {
        int has_more;

        if (!has_unread(r, i))
            continue;
        has_more = postbag__receipt_list(&r->ctx->dest,
            (struct lane_range){i, r->lanes[i].read, r->lanes[i].read_end},
            add_from_log, r);
        if (has_more < 0)
            return has_more;
        if (has_more)
            r->list.newest = greater(r->list.newest, r->lanes[i].read_end);
        else
            r->lanes[i].read = r->lanes[i].read_end;
    }
    return POSTBAG_OK;
}

static void clear_list(struct receipts *r)
{
    postbag__free(r->list.rows);
    memset(&r->list, 0, sizeof(r->list));
    postbag__unconfirmed_update(&r->list);
}

/* Starts the list of unconfirmed rows with the copies in outbox_owed.  postbag__receipts_read_log
 * adds the unconfirmed rows of the log in the next step. */
static int load_list(struct receipts *r, const int64_t *confirmed)
{
    const struct lane_range owed = {RECEIPT_OWED, 0, INT64_MAX};

    clear_list(r);
    for (int i = 0; i < POSTBAG__LANES; i++) {
        r->lanes[i].confirmed = r->lanes[i].read = confirmed[i];
        r->lanes[i].read_end = r->cursor->lanes[i].saved;
        r->lanes[i].late = 0;
        r->lanes[i].window = first_window(r);
        r->list.newest = greater(r->list.newest, confirmed[i]);
    }
    return postbag__receipt_list(&r->ctx->dest, owed, add_owed, r);
}

int postbag__receipts_switch_off(struct receipts *r)
{
    int64_t confirmed[POSTBAG__LANES];
    int err = postbag__receipt_setup_change(r->ctx, &r->change, confirmed);

    postbag__held_queue_invalidate(r->held);
    r->is_ending = !r->change.is_done;
    return err;
}

int postbag__receipts_load(struct receipts *r)
{
    int64_t confirmed[POSTBAG__LANES] = {0};
    struct limits limits = {0};
    int is_in_use;
    int err;

    postbag__receipts_abandon(r);
    is_in_use = postbag__receipt_setup_begin(r->ctx, &r->streams, confirmed);
    if (!sender_uses_receipts(r->ctx))
        r->ctx->shared->server_clock.is_expected = 0;
    if (is_in_use != 1)
        return is_in_use;
    if (!sender_uses_receipts(r->ctx))
        return postbag__receipts_switch_off(r);
    err = postbag__limits_read(r->ctx->db, &limits);
    /* Each unconfirmed row takes 1 + size / unit_bytes places in the receipt window.
     * Choose unit_bytes so that the first windows of all lanes together hold no more
     * than max_bytes. */
    r->lane_bytes =
        limits.max_bytes != 0 ? limits.max_bytes / POSTBAG__LANES : UINT32_MAX;
    r->unit_bytes =
        (uint32_t)lesser(r->lane_bytes / first_window(r) + 1, UNIT_BYTES);
    if (err == POSTBAG_OK)
        err = load_list(r, confirmed);
    if (err == POSTBAG_OK)
        err = postbag__pace_load(r);
    r->is_on = err == POSTBAG_OK;
    if (r->is_on)
        postbag__time_question_open(&r->time_question);
    return err;
}

int postbag__receipts_adopt_options(struct receipts *r)
{
    int64_t confirmed[POSTBAG__LANES] = {0};
    int err = postbag__receipt_setup_change(r->ctx, &r->change, confirmed);

    if (err != POSTBAG_OK)
        return err;
    postbag__held_queue_invalidate(r->held);
    err = load_list(r, confirmed);
    r->is_adopted = err == POSTBAG_OK && r->change.is_done;
    return err;
}

void postbag__receipts_abandon(struct receipts *r)
{
    postbag__question_close(&r->question);
    postbag__time_question_close(&r->time_question);
    clear_list(r);
    if (r->is_on)
        r->ctx->shared->meter.receipts_unanswered.count = 0;
    r->is_on = r->is_adopted = r->is_ending = r->is_save_shared = 0;
    memset(&r->change, 0, sizeof(r->change));
    r->save_us = INT64_MAX;
    r->first_ask_us = r->resume_us = r->ramp = 0;
}

void postbag__receipts_close(struct receipts *r)
{
    postbag__receipts_abandon(r);
    postbag__arena_free(&r->inherited_texts);
}
