/* SPDX-License-Identifier: MIT */
/* Asks the back end for receipts when that is due, and reports if it does not answer. */
#include "base/lesser.h"
#include "base/log.h"
#include "base/meter.h"
#include "mqtt/link.h"
#include "outbox/lease.h"
#include "sender/receipts/parts.h"
#include "sender/receipts/receipts.h"

enum {
    /* The time that the back end gets to answer a newly started relay's first
     * question.  Until this time is over, no receipt is reported as overdue. */
    FIRST_ANSWER_US = 5 * 1000 * 1000,
    BURST_GAP_US = 20 * 1000, /* a burst of PUBACKs has no longer gap */
};

/* Returns the *floor*, a seq that is sent with each question.  The back end may
 * forget the rows up to that seq, because the relay is not waiting for their
 * receipts.  The lanes' cursors will not return to those rows, even after a crash.
 *
 * The floor ignores rows that wait in the held queue.  So if the floor is 100 and
 * held row 40 is then sent, the floor drops below 40 until that row is confirmed. */
static int64_t find_floor(const struct receipts *r)
{
    const struct window *w = &r->flow->window;
    int64_t floor = r->list.count > 0 ? r->list.rows[0].seq - 1 : INT64_MAX;

    for (int i = 0; i < POSTBAG__LANES; i++) {
        const struct lane *l = &r->cursor->lanes[i];
        /* A lane normally limits the floor to its saved `confirmed` cursor.  But an
         * idle lane saves nothing, so that limit would never rise.  For an idle
         * lane, use its current position (`acked`) instead. */
        int is_idle = r->lanes[i].confirmed >= l->saved && l->gain.rows == 0;

        floor = lesser(floor, is_idle ? l->acked : r->lanes[i].confirmed);
    }
    for (uint32_t i = 0; i < w->size; i++)
        if (w->slots[i].used)
            floor = lesser(floor, w->slots[i].seq - 1);
    return floor;
}

/* Returns 1 if, in some lane, the rows that the consumer has not been asked about
 * fill half of the receipt window or of the ramp.  If is_any_enough is set, a
 * single such row suffices.  A window that has grown for bundles counts only up to four
 * times its first size. */
static int has_unasked(const struct receipts *r, int is_any_enough)
{
    for (int i = 0; i < POSTBAG__LANES; i++)
        if (r->list.lanes[i].unasked >=
            (is_any_enough ? 1
                           : lesser(r->lanes[i].window / 2,
                                 INT64_C(2) * first_window(r))))
            return 1;
    return r->ramp != 0 && r->list.lanes[0].unasked >= r->ramp / 2;
}

/* Returns 1 if a backlog goes in strict bundles, which an answer would probably end. */
static int awaits_word_on_order(const struct receipts *r)
{
    if (!sender_uses_bundles(r->ctx) || r->pauses->bulk_waits ||
        r->cursor->lanes[0].count < first_window(r))
        return 0;
    return r->question.round_trip_us == 0 ||
           postbag__receipts_bundle_use(r, r->delivered_us) == BUNDLES_STRICT;
}

/* Returns when to ask the back end for receipts next.  A question is due:
 * - when the open question has gone unanswered for too long;
 * - at once, if rows not yet asked about fill half of a lane's receipt window;
 * - at once after a backlog's first bundle, to learn whether it may be pipelined;
 * - with a grown send window, when a burst of PUBACKs ends.  The next burst would
 *   fill the receipt window long before the answer comes;
 * - when a row has waited long enough for its receipt (list.due_us);
 * - when deliveries pause.  Pauses cause at most one question per receipt_s, except
 *   at the end of a backlog. */
static int64_t ask_deadline(const struct receipts *r)
{
    int64_t pause_us = r->delivered_us + RECEIPT_GRACE_US;

    if (!r->is_adopted || !postbag__link_may_send(r->ctx->link) ||
        r->pauses->may_be_paused || !postbag__flow_has_room_aside(r->flow))
        return INT64_MAX;
    if (r->question.is_open)
        return r->ramp != 0 ? r->question.patient_us : r->question.repeat_us;
    if (has_unasked(r, awaits_word_on_order(r)))
        return 0;
    if (!has_unasked(r, 1))
        return r->list.due_us;
    if (r->flow->extra > 0 &&
        r->list.lanes[0].unasked >= r->lanes[0].window / 4)
        return lesser(r->list.due_us, r->delivered_us + BURST_GAP_US);
    return lesser(r->list.due_us,
        pause_us > r->pause_ask_us ? pause_us : r->pause_ask_us);
}

void postbag__receipts_hurry(struct receipts *r, int is_short)
{
    if (is_short)
        postbag__time_question_hurry(&r->time_question);
    r->pause_ask_us = 0;
    r->is_hurried = 1;
}

static int ask(struct receipts *r, int64_t now_us)
{
    struct question *q = &r->question;
    int is_new = !q->is_open;
    int is_backlog = has_unasked(r, 0);
    int64_t due_us = r->list.due_us;
    int err = postbag__lease_verify(r->ctx->lease, now_us);

    if (err == POSTBAG_OK && is_new)
        err = postbag__question_open(q, now_us);
    if (err != POSTBAG_OK)
        return err;
    postbag__question_send(q, find_floor(r), now_us);
    if (r->first_ask_us == 0)
        r->first_ask_us = now_us;
    if (is_new)
        r->was_ask_delayed =
            !is_backlog && r->pause_ask_us > r->delivered_us + RECEIPT_GRACE_US;
    if (q->was_truncated || (is_new && is_backlog))
        r->pause_ask_us = 0;
    else if (is_new && now_us < due_us)
        r->pause_ask_us = now_us + interval_us(r);
    return POSTBAG_OK;
}

static void report_silence(struct receipts *r, int64_t now_us)
{
    const struct question *q = &r->question;
    struct meter_problem *state = &r->ctx->shared->meter.receipts_unanswered;
    unsigned is_silent =
        is_overdue(r, now_us) && now_us - q->opened_us >= interval_us(r);

    if (is_silent && state->count == 0)
        postbag__log(r->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "no consumer answers on %s/answer; new messages wait once"
            " receipt_window is full",
            r->ctx->config->receipt_topic);
    state->count = is_silent;
}

int postbag__receipts_step(struct receipts *r, int64_t now_us)
{
    int is_answered =
        r->is_on ? postbag__question_take_answer(&r->question, now_us) : 0;
    int err = POSTBAG_OK;

    if (r->is_ending)
        return postbag__receipts_switch_off(r);
    if (!r->is_on || is_answered < 0)
        return is_answered;
    r->has_filled_window |=
        sender_uses_bundles(r->ctx) && !postbag__receipts_have_room(r, 0, 0);
    if (is_answered)
        postbag__receipts_apply_answer(r, now_us);
    postbag__pace_step(r, now_us);
    if (may_adopt(r))
        err = postbag__receipts_adopt_options(r);
    else
        /* Make postbag__receipts_adopt_options start again at the first row of outbox_owed when it
         * next runs.  It checks that table over several steps, and owed_after
         * records how far it has got.  During a pause, a save may add rows to the
         * table, or a reconnect may change the MQTT version.  The checks made before
         * the pause would then be out of date. */
        r->change.owed_after = 0;
    if (err >= 0 && !may_adopt(r))
        err = postbag__receipts_read_log(r);
    if (err == POSTBAG_OK && now_us >= ask_deadline(r))
        err = ask(r, now_us);
    report_silence(r, now_us);
    for (int i = 0; i < POSTBAG__LANES; i++)
        postbag__cursor_set_stalled(r->cursor, i,
            is_overdue(r, now_us) && !postbag__receipts_have_room(r, i, 0));
    return err;
}

void postbag__receipts_ask_time(
    struct receipts *r, int64_t now_us, int takes_commands)
{
    const struct time_needs needs = {.is_paused = r->pauses->may_be_paused,
        .is_question_open = r->question.is_open,
        .takes_commands = takes_commands,
        .dated_ms =
            postbag__clock_history_sure_ms(&r->transmit->envelope->clock)};

    if (r->is_on)
        postbag__time_question_step(&r->time_question, now_us, &needs);
}

int64_t postbag__receipts_deadline(const struct receipts *r)
{
    if (r->is_ending || may_adopt(r))
        return 0;
    if (!r->is_on)
        return INT64_MAX;
    int64_t at_us =
        lesser(r->save_us, postbag__time_question_deadline(&r->time_question));

    return lesser(lesser(at_us, ask_deadline(r)),
        lesser(r->resume_us == 0 ? INT64_MAX : r->resume_us,
            postbag__question_timeout(&r->question)));
}

/* ---- events of the connection ---- */

void postbag__receipts_link_up(struct receipts *r)
{
    postbag__question_link_up(&r->question);
    postbag__time_question_link_up(&r->time_question);
    postbag__pace_start(r);
    r->resume_us = 0;
}

void postbag__receipts_take_answer(
    void *receipts, const struct postbag_frame *f)
{
    struct receipts *r = receipts;

    if (!postbag__time_question_arrived(&r->time_question, f))
        postbag__question_arrived(&r->question, f);
}

void postbag__receipts_settle_aside(
    struct receipts *r, const struct settled *result)
{
    postbag__question_settle(&r->question, result);
}

const char *postbag__receipts_gives_up(const struct receipts *r, int64_t now_us)
{
    return now_us >= postbag__question_timeout(&r->question)
               ? "no PUBACK in time for the question for receipts"
               : NULL;
}

/* ---- status ---- */

void postbag__receipts_report(
    const struct receipts *r, struct sender_waits *out)
{
    const struct question *q = &r->question;
    int64_t now_us = sender_now_us(r->ctx);
    int had_time_to_answer =
        r->first_ask_us != 0 && now_us - r->first_ask_us >= FIRST_ANSWER_US;

    out->unanswered_us = is_overdue(r, now_us) ? q->opened_us : 0;
    out->asked_us = had_time_to_answer ? r->list.asked_us : 0;
    out->question = q->round_trip_us > 0 ? "answered" : "none";
    if (q->is_open)
        out->question = "open";
    out->needs_receipts = 0;
    for (int i = 0; r->is_on && i < POSTBAG__LANES; i++)
        out->needs_receipts |=
            r->list.lanes[i].all > 0 && !postbag__receipts_have_room(r, i, 0);
}
