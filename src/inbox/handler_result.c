/* SPDX-License-Identifier: MIT */
#include "inbox/handler_result.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/rejection.h"
#include "inbox/actions/actions.h"
#include "inbox/inbox_room.h"
#include "inbox/interruptions.h"
#include "inbox/replies/failure.h"
#include "inbox/replies/reply.h"
#include "inbox/replies/reply_store.h"
#include "outbox/writer.h"

static uint32_t retry_delay_ms(const struct handling *h, int64_t failures)
{
    return postbag__inbox_backoff_ms(h->config.port, failures,
        h->config.retry_base_ms, h->config.retry_cap_ms);
}

/* ---- count an attempt in advance --------------------------------------- */

int postbag__result_count_first(
    struct handling *h, struct inbox_row *row, int is_proven)
{
    struct inbox_now at = postbag__handling_now(h);
    uint32_t delay_ms = retry_delay_ms(h, row->attempts + 1);
    int err;

    /* Recording an attempt needs a sync, which is slow.  So once is_proven is
     * set, a command's first attempt is not recorded.
     *
     * A crash can then go unrecorded, but not forever.  Suppose that the new
     * commands A and B wait, and that B crashes the handler.  A's attempt is
     * recorded, and sets is_proven.  B's attempt crashes without a record.  After
     * the restart, is_proven is clear again.  A has already had its first attempt
     * and cannot set the flag, so B's next attempt is recorded. */
    if (is_proven && row->attempts == 0)
        return 1;
    /* Check for space first, so that the row is not rewritten again and again
     * while the disk is full. */
    err = postbag__db_check_room(
        &h->db, h->config.port, (int64_t)row->command.payload_len);
    if (err == POSTBAG_OK)
        err = postbag__inbox_retry(&h->db, row->arrival, &at, delay_ms, 1,
            h->limits_crashes && row->crashes > 0 ? INBOX_CRASHED_AGAIN
                                                  : INBOX_CRASHED);
    if (err == POSTBAG_OK && h->interruptions > 0)
        err = postbag__interruptions_store(&h->db, row, h->interruptions + 1);
    if (err != POSTBAG_OK)
        return err;
    postbag__finish(&h->selected);
    row->is_counted = 1;
    err = postbag__commit(&h->db);
    if (err != POSTBAG_OK)
        return err;
    h->open_attempt = row->arrival;
    err = postbag__begin(&h->db, DB_FULL);
    return err == POSTBAG_OK ? postbag__inbox_reload(&h->db, &h->selected, row)
                             : err;
}

int postbag__result_undo_count(struct handling *h)
{
    struct inbox_now at;
    int err;

    if (h->open_attempt == 0)
        return POSTBAG_OK;
    err = postbag__begin(&h->db, DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    at = postbag__handling_now(h);
    err = postbag__inbox_retry(&h->db, h->open_attempt, &at, 0, -1,
        "the storage failed while the handler ran, or it lost its turn");
    err = postbag__handler_end(h, err);
    /* ENOTFOUND means that the command is already finished. */
    if (err != POSTBAG_OK && err != POSTBAG_ENOTFOUND)
        return err;
    h->open_attempt = 0;
    return POSTBAG_OK;
}

/* ---- record a failure -------------------------------------------------- */

static int is_dead(const struct handling *h, const struct inbox_row *row,
    const struct outcome *o)
{
    return o->is == POSTBAG_REJECT ||
           (!o->is_uncounted && row->attempts + 1 >= (int64_t)h->max_attempts);
}

static int mark_failed(
    struct handling *h, const struct inbox_row *row, const struct outcome *o)
{
    struct inbox_now at = postbag__handling_now(h);
    int64_t failures =
        o->is_uncounted ? h->uncounted_retries : row->attempts + 1;
    int add_attempts = !o->is_uncounted - row->is_counted;
    int err = POSTBAG_OK;

    if (h->consumer->action != NULL)
        err = postbag__action_release(&h->db, row);
    else if (h->interruptions > 0 || (h->interruptions == 0 && o->was_stopped))
        err = postbag__interruptions_store(&h->db, row,
            o->was_stopped && !is_dead(h, row, o) ? h->interruptions + 1 : 0);
    if (err != POSTBAG_OK)
        return err;
    if (row->damage.text[0] != '\0')
        return postbag__inbox_dead_damaged(
            &h->db, row->arrival, &row->damage, at.wall_ms);
    if (is_dead(h, row, o))
        return postbag__inbox_dead(
            &h->db, row->arrival, &at, add_attempts, o->why.text);
    int is_unstarted = rejection_is_unstarted(o->reason) &&
                       (row->attempts == 0 || row->is_unstarted);
    char error[sizeof(INBOX_UNSTARTED) + sizeof(o->why.text)];

    (void)snprintf(error, sizeof(error), "%s%s",
        is_unstarted ? INBOX_UNSTARTED : "", o->why.text);
    return postbag__inbox_retry(&h->db, row->arrival, &at,
        retry_delay_ms(h, failures), add_attempts, error);
}

static void log_failure(const struct handling *h, const struct inbox_row *row,
    const struct outcome *o, int dead)
{
    int is_warning = dead || (o->is_uncounted && h->uncounted_retries == 1);

    postbag__log(&h->config.log,
        is_warning ? POSTBAG_LOG_WARNING : POSTBAG_LOG_DEBUG, o->why.code,
        "command %lld of consumer %s, attempt %lld%s: %s; it came on %s",
        (long long)row->arrival, row->command.consumer,
        (long long)row->attempts + 1,
        dead              ? ", is dead"
        : o->is_uncounted ? ", does not count and will be retried"
                          : "",
        o->why.text, h->topic);
}

static const char *status_of(const struct outcome *o)
{
    if (o->status != NULL)
        return o->status;
    return o->is == POSTBAG_REJECT && !rejection_is_failure(o->reason)
               ? "rejected"
               : "failed";
}

/* An error's own text is never sent, since it may reveal the handler's SQL. */
static const char *reason_of(const struct outcome *o)
{
    if (o->why.code == POSTBAG_ETOOBIG)
        return "the reply or another message is too large; see max_payload";
    return o->is == POSTBAG_REJECT || rejection_is_failure(o->reason)
               ? o->reason
               : "";
}

/* An action's expiry is left to the relay, which first looks for a restore.  A restored
 * command has usually passed its deadline, and may have run. */
static int put_or_leave(struct handling *h, const struct inbox_row *row,
    const struct outcome *o, int64_t harmless)
{
    const char *status = status_of(o);
    int is_left = strcmp(status, "expired") == 0
                      ? postbag__action_has_row(&h->writer->db, row->arrival)
                      : 0;

    if (is_left < 0)
        return is_left;
    return is_left ? postbag__kept_add_dead(
                         h->writer, row->arrival, status, reason_of(o))
                   : postbag__reply_dead(h->writer, row->arrival, status,
                         reason_of(o), harmless);
}

/* Puts the reply to a dead command.  If the put fails, the command becomes dead
 * without a reply, because a missing reply is no reason to run it again. */
static int reply_dead(
    struct handling *h, const struct inbox_row *row, const struct outcome *o)
{
    /* A command that is refused, as after its expiry, has no current attempt.  An action's
     * `recover` speaks for the earlier attempts too. */
    int is_harmless =
        h->consumer->slow == NULL ||
        (h->consumer->action != NULL && o->is_harmless) ||
        (row->is_unstarted && (o->is_harmless || !row->is_counted));
    int64_t harmless = is_harmless ? FAILURE_ALL_HARMLESS : o->is_harmless;
    int err = put_or_leave(h, row, o, harmless);

    if (err == POSTBAG_OK)
        return err;
    postbag__reply_report_unsent(&h->config,
        "cannot queue the reply to a dead command", &h->writer->db.fault);
    if (postbag__in_transaction(&h->db))
        return POSTBAG_OK;
    /* The failure made SQLite roll back the whole transaction, including the state
     * `dead`.  So set that state again. */
    err = postbag__begin(&h->db, DB_FULL);
    return err == POSTBAG_OK ? mark_failed(h, row, o) : err;
}

/* Puts the reply to a dead command, and updates the records that detect feedback
 * loops.  Both commit together with the state `dead`. */
static int finish_dead(
    struct handling *h, const struct inbox_row *row, const struct outcome *o)
{
    int64_t first_seq = 0;
    int err = POSTBAG_OK;

    if (h->config.reply_dead && !o->is_silent) {
        err = postbag__loops_next_seq(&h->db, &first_seq);
        if (err == POSTBAG_OK)
            err = reply_dead(h, row, o);
    }
    return err == POSTBAG_OK
               ? postbag__loops_note_finished(&h->db, &h->echo, first_seq)
               : err;
}

struct outcome postbag__result_of_refusal(const struct inbox_refusal *why)
{
    struct outcome o = {.is = POSTBAG_REJECT,
        .is_uncounted = 1,
        .status = why->status,
        .is_harmless = strcmp(why->status, "rejected") == 0};

    (void)snprintf(o.reason, sizeof(o.reason), "%s", why->reason);
    (void)postbag__fail(&o.why, POSTBAG_OK, "%s", why->error);
    return o;
}

int postbag__result_failed(
    struct handling *h, const struct inbox_row *row, const struct outcome *o)
{
    int dead = is_dead(h, row, o);
    int err;

    assert(o->is != POSTBAG_DONE);
    (void)postbag__handler_abandon(h, POSTBAG_OK);
    err =
        postbag__begin(&h->db, dead || row->crashes == 2 ? DB_FULL : DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    err = mark_failed(h, row, o);
    if (err == POSTBAG_OK && dead)
        err = finish_dead(h, row, o);
    err = postbag__handler_end(h, err);
    if (err == POSTBAG_ENOTFOUND) /* another process finished it meanwhile */
        return POSTBAG_OK;
    if (err == POSTBAG_OK) {
        h->open_attempt = 0;
        log_failure(h, row, o, dead);
        if (o->is_silent || strcmp(status_of(o), "expired") == 0)
            postbag__inbox_count_stale(
                h->config.shared, h->echo.is_over_budget);
    }
    return err;
}

/* ---- record a success -------------------------------------------------- */

/* Records the command's latency in the metrics.  The sender's timestamp is
 * ignored if the sender's clock was unset or ahead of ours. */
static void measure(struct handling *h, const struct inbox_row *row)
{
    struct moment now = postbag__moment_now(h->config.port, h->boot);
    struct meter *m = &h->config.shared->meter;

    postbag__meter_observe(&m->command_received_to_done,
        postbag__moment_age_ms(&row->received, &now));
    if (row->sent_ms >= POSTBAG_CLOCK_IS_SET_MS && row->sent_ms <= now.wall_ms)
        postbag__meter_observe(
            &m->command_sent_to_done, now.wall_ms - row->sent_ms);
}

int postbag__result_done(
    struct handling *h, const struct inbox_row *row, int64_t first_seq)
{
    struct inbox_now at = postbag__handling_now(h);
    int add_attempts = !row->is_counted;
    int err = postbag__inbox_done(&h->db, row->arrival, &at, add_attempts);

    if (err == POSTBAG_OK)
        err = postbag__loops_note_finished(&h->db, &h->echo, first_seq);
    inbox_hook(&h->config, "handle.marked");
    if (err == POSTBAG_OK)
        err = postbag__handler_end(h, err);
    inbox_hook(&h->config, "handle.committed");
    if (err == POSTBAG_OK)
        h->open_attempt = 0;
    if (err == POSTBAG_OK && h->config.shared != NULL)
        measure(h, row);
    return err;
}
