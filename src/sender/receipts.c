/* SPDX-License-Identifier: MIT */
/* See receipts.h. */
#include "sender/receipts.h"

#include <string.h>

#include "base/error.h"
#include "base/mem.h"
#include "base/topicfilter.h"
#include "outbox/limit_store.h"
#include "outbox/receipt_store.h"

enum {
    MIN_WINDOW = 4,
    UNIT_BYTES = 4096,
    /* A question can overtake a message that another worker has queued. */
    GRACE_US = 1000 * 1000,
    /* When no answer prompts a save: rows that need no receipt have passed. */
    SAVE_US = 5 * 1000 * 1000,
    SPARSE_ROWS = 16
};

static int64_t lesser(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

static int64_t interval_us(const struct receipts *r)
{
    return (int64_t)r->ctx->config->receipt_s * 1000000;
}

/* ---- the window ---- */

static uint32_t weight_of(const struct receipts *r, uint32_t bytes)
{
    uint32_t weight = 1 + bytes / r->unit_bytes;

    return (uint32_t)lesser(weight, r->ctx->config->receipt_window);
}

static int has_unread(const struct receipts *r, int lane)
{
    return r->lanes[lane].read < r->lanes[lane].read_end;
}

static uint32_t first_sends_in_flight(const struct receipts *r, int lane)
{
    const struct window *w = &r->flow->window;
    uint32_t weight = 0;

    for (uint32_t i = 0; i < w->size; i++)
        if (w->slots[i].used && w->slots[i].lane == lane &&
            w->slots[i].needs_receipt && !w->slots[i].is_resend)
            weight += weight_of(r, w->slots[i].bytes) + w->slots[i].more;
    return weight;
}

/* A few rows that the consumer never gets must not stop the lane, so those that
 * rest count only against the option. */
static int has_room(const struct receipts *r, int lane, uint32_t unsent)
{
    const struct lane_receipts *sums = &r->list.lanes[lane];
    uint32_t used = sums->all + first_sends_in_flight(r, lane) + unsent;

    return !has_unread(r, lane) && used - sums->resting < r->window &&
           used < r->ctx->config->receipt_window;
}

int postbag__receipts_admit(
    const struct receipts *r, int lane, const struct row *row)
{
    return !postbag__transmit_needs_receipt(r->question.transmit, row) ||
           has_room(r, lane, 0);
}

int postbag__receipts_admit_batch(
    const struct receipts *r, int lane, const struct slot *batch)
{
    return !batch->needs_receipt ||
           has_room(r, lane, weight_of(r, batch->bytes) + batch->more);
}

/* ---- loading ---- */

/* Whether a row was sent with its sequence is only checked if it is missing. */
static int add_stored(void *arg, const struct unconfirmed *stored, int is_owed)
{
    struct receipts *r = arg;
    struct receipt entry = {.seq = stored->seq,
        .weight = weight_of(r, stored->bytes),
        .lane = (uint8_t)stored->lane,
        .is_owed = is_owed != 0};
    int err = postbag__receipts_reserve(r);

    if (!postbag__filters_match(r->ctx->config->receipt_topics, stored->topic))
        entry.state = RECEIPT_DONE;
    if (err == POSTBAG_OK && (is_owed || entry.state != RECEIPT_DONE))
        postbag__unconfirmed_add(&r->list, &entry);
    return err;
}

static int add_owed(void *arg, const struct unconfirmed *stored)
{
    return add_stored(arg, stored, 1);
}

static int add_from_log(void *arg, const struct unconfirmed *stored)
{
    struct receipts *r = arg;
    int err;

    if (r->list.lanes[stored->lane].all >= r->ctx->config->receipt_window)
        return 1;
    err = add_stored(r, stored, 0);
    if (err == POSTBAG_OK)
        r->lanes[stored->lane].read = stored->seq;
    return err;
}

/* A window at a time: a relay without receipts may have delivered many. */
static int read_log(struct receipts *r)
{
    for (int i = 0; i < POSTBAG__LANES; i++) {
        int err;

        if (!has_unread(r, i))
            continue;
        err = postbag__receipt_list(r->ctx->db, r->ctx->config->dest,
            (struct lane_range){i, r->lanes[i].read, r->lanes[i].read_end},
            add_from_log, r);
        if (err < 0)
            return err;
        if (err == POSTBAG_OK)
            r->lanes[i].read = r->lanes[i].read_end;
    }
    return POSTBAG_OK;
}

static int switch_off(const struct sender_context *ctx)
{
    int64_t requeued = 0;
    int err;

    while ((err = postbag__receipt_is_on(ctx->db, ctx->config->dest)) == 1) {
        err = postbag__lease_begin(ctx->lease, DB_FULL);
        if (err == POSTBAG_OK)
            err = postbag__lease_end(
                ctx->lease, postbag__receipt_off(ctx->db, ctx->config->dest,
                                sender_wall_ms(ctx), &requeued));
        if (err != POSTBAG_OK)
            return err;
    }
    if (requeued > 0)
        postbag__log(ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "receipts are off: %lld unconfirmed messages are sent once more",
            (long long)requeued);
    return err;
}

int postbag__receipts_load(struct receipts *r)
{
    struct sender_context *ctx = r->ctx;
    int64_t confirmed[POSTBAG__LANES] = {0};
    struct limits limits = {0};
    uint32_t unit;
    int err;

    postbag__receipts_abandon(r);
    if (ctx->config->receipt_topic[0] == '\0')
        return switch_off(ctx);
    err = postbag__lease_begin(ctx->lease, DB_FULL);
    if (err == POSTBAG_OK)
        err = postbag__lease_end(ctx->lease,
            postbag__receipt_on(ctx->db, ctx->config->dest, confirmed));
    if (err == POSTBAG_OK)
        err = postbag__limits_read(ctx->db, &limits);
    if (err != POSTBAG_OK)
        return err;
    /* the windows of all lanes together hold no more than max_bytes */
    r->window = ctx->config->receipt_window;
    unit = limits.max_bytes / POSTBAG__LANES / r->window + 1;
    r->unit_bytes =
        limits.max_bytes != 0 && unit < UNIT_BYTES ? unit : UNIT_BYTES;
    for (int i = 0; i < POSTBAG__LANES; i++) {
        r->lanes[i].confirmed = r->lanes[i].read = confirmed[i];
        r->lanes[i].read_end = r->cursor->lanes[i].saved;
    }
    err = postbag__receipt_list_owed(ctx->db, ctx->config->dest, add_owed, r);
    r->is_on = err == POSTBAG_OK;
    return err;
}

void postbag__receipts_abandon(struct receipts *r)
{
    postbag__question_close(&r->question);
    postbag__free(r->list.rows);
    memset(&r->list, 0, sizeof(r->list));
    postbag__unconfirmed_update(&r->list);
    if (r->is_on)
        r->ctx->shared->meter.receipts_unanswered.count = 0;
    r->is_on = 0;
    r->save_us = INT64_MAX;
}

/* ---- single rows ---- */

int postbag__receipts_reserve(struct receipts *r)
{
    if (postbag__unconfirmed_reserve(&r->list) == POSTBAG_OK)
        return POSTBAG_OK;
    return postbag__fail(
        &r->ctx->db->fault, POSTBAG_ENOMEM, "no memory for receipts");
}

/* A trigger makes every held row owed, also one that needs no receipt. */
void postbag__receipts_delivered(struct receipts *r, const struct slot *slot)
{
    int64_t now_us = sender_now_us(r->ctx);
    const struct receipt entry = {.seq = slot->seq,
        .due_us = now_us + interval_us(r),
        .weight = weight_of(r, slot->bytes),
        .lane = slot->lane,
        .state = slot->needs_receipt ? RECEIPT_SENT : RECEIPT_DONE,
        .is_owed = slot->is_held != 0};

    if (slot->needs_receipt)
        r->delivered_us = now_us;
    postbag__unconfirmed_add(&r->list, &entry);
}

struct receipt *postbag__receipts_next_lost(struct receipts *r, int lane)
{
    const struct lane_receipts *sums = &r->list.lanes[lane];

    if (sums->lost == 0 || sums->all - sums->lost - sums->resting >= r->window)
        return NULL;
    for (size_t i = 0; i < r->list.count; i++)
        if (r->list.rows[i].state == RECEIPT_LOST &&
            r->list.rows[i].lane == lane)
            return &r->list.rows[i];
    return NULL;
}

/* A row ahead of the saved cursor must wait: after a crash it would be found
 * among the held rows, and not be counted as delivered. */
int postbag__receipts_give_up(struct receipts *r, struct receipt *lost)
{
    struct sender_context *ctx = r->ctx;
    int err;

    if (lost->resends < ctx->config->max_attempts ||
        lost->seq > r->cursor->lanes[lost->lane].saved)
        return 0;
    err = postbag__lease_begin(ctx->lease, DB_FULL);
    if (err == POSTBAG_OK)
        err = postbag__lease_end(
            ctx->lease, postbag__receipt_requeue(ctx->db, ctx->config->dest,
                            lost->seq, 1, sender_wall_ms(ctx)));
    if (err != POSTBAG_OK)
        return err;
    postbag__receipts_remove(r, lost);
    postbag__held_queue_note_dead(r->held, "no receipt");
    return 1;
}

void postbag__receipts_remove(struct receipts *r, struct receipt *lost)
{
    lost->state = RECEIPT_DONE;
    postbag__unconfirmed_update(&r->list);
}

void postbag__receipts_resending(struct receipts *r, struct receipt *lost)
{
    if (postbag__meter_count(
            &r->ctx->shared->meter.receipts_resent, sender_now_us(r->ctx)))
        postbag__log(r->ctx->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "the consumer lacks messages that the broker accepted;"
            " sending them again");
    lost->state = RECEIPT_RESENDING;
    lost->is_asked = 0;
    if (lost->resends < UINT16_MAX)
        lost->resends++;
    postbag__unconfirmed_update(&r->list);
}

void postbag__receipts_resent(struct receipts *r, int64_t seq)
{
    size_t at = postbag__unconfirmed_seek(&r->list, seq);

    if (at == r->list.count || r->list.rows[at].seq != seq ||
        r->list.rows[at].state != RECEIPT_RESENDING)
        return;
    r->list.rows[at].state = RECEIPT_SENT;
    r->list.rows[at].due_us = sender_now_us(r->ctx) + GRACE_US;
    postbag__unconfirmed_update(&r->list);
}

/* ---- questions and answers ---- */

/* The wait doubles with each resend, so that a spell of congestion does not use
 * up a row's attempts. */
static void note_missing(
    const struct receipts *r, struct receipt *row, int64_t now_us)
{
    int64_t wait_us = (int64_t)GRACE_US << lesser(row->resends, 20);

    row->state = RECEIPT_MISSING;
    row->due_us = now_us + lesser(wait_us, interval_us(r));
}

/* It shrinks by what was lost, at most to a half. */
static void adapt_window(struct receipts *r, uint32_t confirmed, uint32_t lost)
{
    int64_t window = lost > 0 ? r->window - lesser(lost, r->window / 2)
                              : r->window + (confirmed + 7) / 8;

    r->window = (uint32_t)lesser(window < MIN_WINDOW ? MIN_WINDOW : window,
        r->ctx->config->receipt_window);
}

/* If a row that was missing has turned up, the consumer is still working
 * through a queue, and later rows get more time. */
static void apply_answer(struct receipts *r, int64_t now_us)
{
    uint32_t confirmed = 0;
    uint32_t lost = 0;
    int is_catching_up = 0;

    for (size_t i = 0; i < r->list.count; i++) {
        struct receipt *row = &r->list.rows[i];
        int is_due = row->due_us <= r->question.opened_us;

        if (!row->is_asked)
            continue;
        row->is_asked = 0;
        if (row->is_confirmed) {
            is_catching_up |= row->state != RECEIPT_SENT;
            row->state = RECEIPT_DONE;
            confirmed += row->weight;
        } else if (row->state == RECEIPT_SENT) {
            note_missing(r, row, now_us);
        } else if (row->state == RECEIPT_MISSING && is_due) {
            row->state = is_catching_up ? RECEIPT_MISSING : RECEIPT_LOST;
            row->due_us = now_us + GRACE_US;
            lost += is_catching_up ? 0 : row->weight;
        }
    }
    postbag__unconfirmed_update(&r->list);
    adapt_window(r, confirmed, lost);
    r->delivered_us = now_us; /* waiting for an answer is not a pause */
    /* by then the lane's cursor is saved too */
    r->save_us = now_us + (int64_t)r->ctx->config->ack_delay_ms * 1000;
}

/* Nothing up to here will be asked about, even after a crash.  Only a held row
 * that is sent later can lower it again. */
static int64_t find_floor(const struct receipts *r)
{
    const struct window *w = &r->flow->window;
    int64_t floor = r->list.count > 0 ? r->list.rows[0].seq - 1 : INT64_MAX;

    for (int i = 0; i < POSTBAG__LANES; i++) {
        const struct lane *l = &r->cursor->lanes[i];
        /* the cursors of a lane without rows move in RAM only */
        int is_idle = r->lanes[i].confirmed >= l->saved && l->gain.rows == 0;

        floor = lesser(floor, is_idle ? l->acked : r->lanes[i].confirmed);
    }
    for (uint32_t i = 0; i < w->size; i++)
        if (w->slots[i].used)
            floor = lesser(floor, w->slots[i].seq - 1);
    return floor;
}

static int has_unasked(const struct receipts *r, uint32_t weight)
{
    for (int i = 0; i < POSTBAG__LANES; i++)
        if (r->list.lanes[i].unasked >= weight)
            return 1;
    return 0;
}

/* A pause in deliveries is worth one question per receipt_s, and one at the end
 * of a backlog. */
static int64_t ask_deadline(const struct receipts *r)
{
    int64_t pause_us = r->delivered_us + GRACE_US;

    if (!postbag__link_may_send(r->ctx->link) || r->pauses->may_be_paused ||
        !postbag__flow_has_room_aside(r->flow))
        return INT64_MAX;
    if (r->question.is_open)
        return r->question.repeat_us;
    if (has_unasked(r, r->window / 2))
        return 0;
    if (!has_unasked(r, 1))
        return r->list.due_us;
    return lesser(r->list.due_us,
        pause_us > r->pause_ask_us ? pause_us : r->pause_ask_us);
}

static int ask(struct receipts *r, int64_t now_us)
{
    struct question *q = &r->question;
    int err = postbag__lease_verify(r->ctx->lease, now_us);

    if (err == POSTBAG_OK && !q->is_open) {
        int is_backlog = has_unasked(r, r->window / 2);
        int64_t due_us = r->list.due_us;

        err = postbag__question_open(q, now_us);
        if (is_backlog || q->was_truncated)
            r->pause_ask_us = 0;
        else if (now_us < due_us)
            r->pause_ask_us = now_us + interval_us(r);
    }
    if (err == POSTBAG_OK)
        postbag__question_send(q, find_floor(r), now_us);
    return err;
}

static void report_silence(struct receipts *r, int64_t now_us)
{
    const struct question *q = &r->question;
    struct meter_problem *state = &r->ctx->shared->meter.receipts_unanswered;
    unsigned is_silent =
        q->is_open && q->copies > 1 && now_us - q->opened_us >= interval_us(r);

    if (is_silent && state->count == 0)
        postbag__log(r->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "no consumer answers on %s/answer; new messages wait once"
            " receipt_window is full",
            r->ctx->config->receipt_topic);
    state->count = is_silent;
}

int postbag__receipts_step(struct receipts *r, int64_t now_us)
{
    int err =
        r->is_on ? postbag__question_take_answer(&r->question, now_us) : 0;

    if (!r->is_on || err < 0)
        return err;
    if (err == 1)
        apply_answer(r, now_us);
    err = read_log(r);
    if (err == POSTBAG_OK && now_us >= ask_deadline(r))
        err = ask(r, now_us);
    report_silence(r, now_us);
    for (int i = 0; i < POSTBAG__LANES; i++)
        r->cursor->is_stalled[i] = r->question.copies > 1 && !has_room(r, i, 0);
    return err;
}

/* ---- saving ---- */

/* How far the lane's delivered rows are known. */
static int64_t reach(const struct receipts *r, int lane)
{
    return has_unread(r, lane) ? r->lanes[lane].read
                               : r->cursor->lanes[lane].saved;
}

static int64_t new_confirmed(const struct receipts *r, int lane)
{
    return lesser(reach(r, lane), r->list.lanes[lane].oldest - 1);
}

/* Rows that need no receipt, such as expired ones, still pass the lane's cursor
 * while a row waits for long.  The row is then copied to outbox_owed, so that
 * the purge can go on. */
static int must_leave_log(const struct receipts *r, const struct receipt *row)
{
    const struct lane_receipts *sums = &r->list.lanes[row->lane];
    int64_t end = reach(r, row->lane);

    return !row->is_owed && row->seq <= end &&
           end - sums->oldest >= 2 * (int64_t)sums->in_log + SPARSE_ROWS &&
           (r->ctx->link->state != LINK_UP || r->question.copies > 2 ||
               row->resends > 2);
}

static int write_rows(const struct receipts *r)
{
    const char *dest = r->ctx->config->dest;
    int err = POSTBAG_OK;

    for (size_t i = 0; i < r->list.count && err == POSTBAG_OK; i++) {
        const struct receipt *row = &r->list.rows[i];

        if (row->state == RECEIPT_DONE)
            err = postbag__receipt_forget(r->ctx->db, dest, row->seq);
        else if (must_leave_log(r, row))
            err = postbag__receipt_owe(r->ctx->db, dest, row->seq);
    }
    return err;
}

static int write_all(const struct receipts *r)
{
    int err = write_rows(r);

    for (int i = 0; i < POSTBAG__LANES && err == POSTBAG_OK; i++)
        if (new_confirmed(r, i) > r->lanes[i].confirmed)
            err = postbag__receipt_save(
                r->ctx->db, r->ctx->config->dest, i, new_confirmed(r, i));
    return err;
}

static void note_saved(struct receipts *r)
{
    for (int i = 0; i < POSTBAG__LANES; i++)
        if (new_confirmed(r, i) > r->lanes[i].confirmed)
            r->lanes[i].confirmed = new_confirmed(r, i);
    for (size_t i = 0; i < r->list.count; i++) {
        struct receipt *row = &r->list.rows[i];

        if (row->state == RECEIPT_DONE)
            row->is_owed = 0;
        else if (must_leave_log(r, row))
            row->is_owed = 1;
    }
    postbag__unconfirmed_update(&r->list);
}

/* When to save.  That costs a page of its own, so it waits for a window of rows
 * or for a pause in the answers. */
static int64_t plan_save(const struct receipts *r, int64_t now_us)
{
    int64_t rows = r->list.done;

    for (int i = 0; i < POSTBAG__LANES; i++) {
        int64_t oldest = r->list.lanes[i].oldest;
        size_t at = postbag__unconfirmed_seek(&r->list, oldest);

        if (at < r->list.count && must_leave_log(r, &r->list.rows[at]))
            return now_us;
        if (new_confirmed(r, i) - r->lanes[i].confirmed > rows)
            rows = new_confirmed(r, i) - r->lanes[i].confirmed;
    }
    if (rows >= r->ctx->config->receipt_window)
        return now_us;
    if (rows == 0)
        return r->save_us > now_us ? r->save_us : INT64_MAX;
    return lesser(r->save_us, now_us + SAVE_US);
}

int postbag__receipts_save(struct receipts *r, int64_t now_us, int force)
{
    struct lease *lease = r->ctx->lease;
    int64_t at_us;
    int err;

    if (!r->is_on)
        return POSTBAG_OK;
    at_us = plan_save(r, now_us);
    if (at_us == INT64_MAX || (now_us < at_us && !force)) {
        r->save_us = at_us;
        return POSTBAG_OK;
    }
    err = postbag__lease_begin(lease, DB_NORMAL);
    if (err == POSTBAG_OK)
        err = postbag__lease_end(lease, write_all(r));
    if (err != POSTBAG_OK)
        return err;
    note_saved(r);
    r->save_us = plan_save(r, now_us);
    return POSTBAG_OK;
}

int64_t postbag__receipts_deadline(const struct receipts *r)
{
    if (!r->is_on)
        return INT64_MAX;
    return lesser(lesser(r->save_us, ask_deadline(r)),
        postbag__question_timeout(&r->question));
}
