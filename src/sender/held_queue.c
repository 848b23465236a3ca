/* SPDX-License-Identifier: MIT */
#include "sender/held_queue.h"

#include <assert.h>
#include <string.h>

#include "base/backoff.h"
#include "base/lesser.h"
#include "outbox/outbox_store.h"
#include "schema/meta_keys.h"

#define AWAITS_REQUEUE "dest = ?1 AND state = 'dead' AND due_ms IS NOT NULL"
#define REQUEUE \
    "UPDATE outbox_held SET state = 'retry', attempts = 0," \
    " due_boot = NULL, due_ms = NULL, dead_ms = NULL, revived = 1"
#define OLD_PLANS AWAITS_REQUEUE " AND (due_boot IS NOT ?2 OR due_ms > ?3)"

enum {
    /* The longest time that an engine step is assumed to take.  A backoff lasts at
     * most retry_cap_ms.  So a retry time is invalid if it lies more than
     * retry_cap_ms + STEP_MS after the start of the current step. */
    STEP_MS = 60000,
    POLL_MS = 200,
    REQUEUE_ROWS = 64,
    SHED_ROWS = 64
};

static struct due due_now(const struct held_queue *h, int64_t now_us)
{
    return (struct due){.boot = h->ctx->boot,
        .ms = now_us / 1000,
        .first_lane = h->pauses->bulk_waits,
        .furthest_ms = postbag__moment_furthest(
            now_us / 1000, (int64_t)h->ctx->config->retry_cap_ms + STEP_MS)};
}

/* The delay is random, between a tenth of an upper bound and that bound.  The bound
 * doubles with each failure, up to retry_cap_ms (base/backoff.h). */
struct due postbag__held_queue_backoff(const struct held_queue *h, int failures)
{
    const struct sender_context *ctx = h->ctx;
    uint32_t bits = 0x80000000u;

    (void)ctx->port->random(ctx->port->ctx, &bits, sizeof(bits));
    return sender_due_in(
        ctx, postbag__backoff_ms((uint32_t)failures, ctx->config->retry_base_ms,
                 ctx->config->retry_cap_ms, bits));
}

/* Returns when a row that dies now is to be requeued, or NULL for never. */
static const struct due *requeue_time(
    const struct sender_context *ctx, int is_retryable, struct due *out)
{
    if (!is_retryable || ctx->config->dead_requeue_s == 0)
        return NULL;
    *out = sender_due_in(ctx, (int64_t)ctx->config->dead_requeue_s * 1000);
    return out;
}

/* With the option dead_requeue_s, each dead letter has a time at which it is
 * requeued.  This function restarts that wait in two cases:
 * - The device has rebooted, so it is unknown how much time has passed.
 * - The remaining wait is longer than the option now allows. */
int postbag__held_queue_load(struct held_queue *h)
{
    struct sender_context *ctx = h->ctx;
    struct due due;
    int has_old_plans;
    int err;

    /* Check for excess dead letters, because the dead_max_* limits may be lower
     * than in the last run. */
    h->may_trim = 1;
    if (requeue_time(ctx, 1, &due) == NULL)
        return POSTBAG_OK;
    has_old_plans =
        SQL_FIND(ctx->db, "SELECT 1 FROM outbox_held WHERE " OLD_PLANS,
            SQL_TEXT(ctx->dest.name), SQL_BLOB(due.boot, 16), SQL_INT(due.ms));
    if (has_old_plans != 1)
        return has_old_plans;
    err = postbag__lease_begin(ctx->lease, DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    err = SQL_RUN(ctx->db,
        "UPDATE outbox_held SET due_boot = ?2, due_ms = ?3 WHERE " OLD_PLANS,
        SQL_TEXT(ctx->dest.name), SQL_BLOB(due.boot, 16), SQL_INT(due.ms));
    return postbag__lease_end(ctx->lease, err);
}

static void watch_limit(struct held_queue *h)
{
    if (!postbag__held_limit_watch(
            &h->limit, h->stats.live, h->stats.live_bytes))
        return;
    if (h->limit.is_reached)
        postbag__log(h->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_EREFUSED,
            "%lld refused messages and those behind them are held (%lld bytes):"
            " new ones wait until there are fewer",
            (long long)h->stats.live, (long long)h->stats.live_bytes);
    else
        postbag__log(h->ctx->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "fewer messages are held: new ones are sent again");
}

/* Reads the stored option `overflow`, because another relay may have set it. */
static int read_drops_excess(struct held_queue *h)
{
    int found = h->is_refused ? SQL_FIND(h->ctx->db,
                                    "SELECT 1 FROM outbox_meta WHERE key = ?1"
                                    " AND value = 'drop_oldest'",
                                    SQL_TEXT(META_OVERFLOW))
                              : 0;

    h->drops_excess = found == 1;
    return found < 0 ? found : POSTBAG_OK;
}

/* This function must read the newest seq before it reads the pause flag.  In the
 * opposite order, `postbag pause` and then a put could commit between the two
 * reads.  The relay would see the new row but not the pause, and would send the
 * row. */
int postbag__held_queue_refresh(struct held_queue *h)
{
    struct sender_context *ctx = h->ctx;
    const struct due now = due_now(h, sender_now_us(ctx));
    int err = postbag__cursor_refresh(h->cursor);

    h->refreshes++;
    if (err == POSTBAG_OK)
        err = postbag__pauses_refresh(h->pauses);
    if (err == POSTBAG_OK)
        err = postbag__held_stats(&ctx->dest, &h->stats);
    if (err == POSTBAG_OK)
        err = read_drops_excess(h);
    if (err == POSTBAG_OK)
        err = postbag__held_limit_update(
            &h->limit, ctx, &h->stats, h->drops_excess);
    if (err == POSTBAG_OK)
        watch_limit(h);
    h->requeue_ms = h->retry_ms = INT64_MAX;
    if (err == POSTBAG_OK && ctx->config->dead_requeue_s != 0)
        err = SQL_GET(ctx->db,
            "SELECT ifnull(min(due_ms), ?2) FROM outbox_held "
            "WHERE " AWAITS_REQUEUE,
            SQL_TEXT(ctx->dest.name), SQL_INT(INT64_MAX),
            SQL_TO(&h->requeue_ms));
    h->requeue_ms = greater(h->requeue_ms, h->gather_ms);
    if (err == POSTBAG_OK && h->stats.live > 0)
        err = postbag__held_next_due(&ctx->dest, &now, &h->retry_ms);
    if (err == POSTBAG_OK)
        h->is_stale = 0;
    return err;
}

void postbag__held_queue_try_refresh(struct held_queue *h)
{
    h->is_stale = postbag__held_queue_refresh(h) != POSTBAG_OK;
}

void postbag__held_queue_set_refused(struct held_queue *h, int is_refused)
{
    h->is_stale |= is_refused != h->is_refused && h->limit.excess > 0;
    h->is_refused = is_refused;
    h->drops_excess &= is_refused;
}

void postbag__held_queue_invalidate(struct held_queue *h)
{
    h->is_stale = 1;
}

/* The relay renews its lease only while it has work.
 *
 * An unsaved cursor must count as work.  A standby sees only the saved cursors, so
 * until the save, the delivered messages still look like a backlog.  The save can
 * be delayed by ack_delay_ms, which may be longer than lease_ms.  Without a renewal,
 * the lease would then run out, and the standby would conclude that this relay
 * hangs. */
int postbag__held_queue_has_work(const struct held_queue *h)
{
    return h->stats.live > 0 || h->cursor->unsaved_us != 0 ||
           postbag__cursor_has_backlog(h->cursor);
}

/* Commits or rolls back the transaction, depending on `err`.  After a commit, it
 * refreshes the queue's state from the database. */
static int finish(struct held_queue *h, int err)
{
    err = postbag__lease_end(h->ctx->lease, err);
    if (err == POSTBAG_OK)
        postbag__held_queue_try_refresh(h);
    return err;
}

/* Returns the sync level for storing a held row with this error text.  If the text
 * marks the row as a suspect, the commit is synced, so that the mark survives a
 * power cut. */
static enum db_sync sync_for(const char *error)
{
    return error != NULL && held_error_is_suspect(error) ? DB_FULL : DB_NORMAL;
}

/* ---- rows of the log ---- */

/* Counts the held rows that cannot be sent until the cursor has passed them. */
static int64_t ahead_of_cursor(struct lane lanes[POSTBAG__LANES])
{
    int64_t rows = 0;

    for (int i = 0; i < POSTBAG__LANES; i++)
        for (uint32_t k = 0; k < lanes[i].count; k++)
            rows += postbag__lane_at(&lanes[i], k)->outcome == OUTCOME_HELD;
    return rows;
}

/* Rows in flight count against the held queue's limit, because they may be
 * refused and then be held.  But a share of the disk never keeps an urgent row from
 * being sent.
 *
 * A full queue could deadlock a lane.  The held rows cannot be retried until the
 * cursor has passed them.  The cursor waits for the lane's first row to be settled.
 * That row may in turn wait for room in the queue.  To break this cycle, the first
 * row may exceed the limit if nothing is in flight and all held rows are waiting
 * for the cursor. */
int postbag__held_queue_has_room(
    struct held_queue *h, int lane, const struct entry *e)
{
    struct lane *lanes = h->cursor->lanes;

    if (lane != 0 && !h->limit.is_fixed)
        return 1;
    if (postbag__held_limit_allows(&h->limit, h->stats.live + h->window->used,
            h->stats.live_bytes + (int64_t)h->window->bytes, lane == 0))
        return 1;
    return h->window->used == 0 && e == postbag__lane_at(&lanes[lane], 0) &&
           h->stats.live <= ahead_of_cursor(lanes);
}

int postbag__held_queue_copy(struct held_queue *h, int lane,
    const struct entry *e, enum hold_kind kind, const char *error)
{
    struct due due;
    struct hold hold = {.state = kind == HOLD_BEHIND ? "behind" : "retry",
        .attempts = error != NULL && !held_error_is_suspect(error),
        .error = error,
        .deaths = postbag__marks_crashes(&h->cursor->marks, lane, e->seq),
        .is_outdated = e->is_outdated};

    assert(postbag__in_transaction(h->ctx->db));
    assert(e->state != ENTRY_SETTLED && (kind < HOLD_DEAD || error != NULL));
    if (kind == HOLD_RETRY) {
        due = postbag__held_queue_backoff(h, 1);
        hold.due = &due;
    } else if (kind == HOLD_PARKED) {
        hold.attempts = e->was_refused;
        hold.due = &postbag__parked;
    } else if (kind >= HOLD_DEAD) {
        hold.state = "dead";
        hold.due = requeue_time(h->ctx, kind == HOLD_DEAD_FOR_NOW, &due);
    }
    return postbag__held_hold(
        &h->ctx->dest, e->seq, &hold, sender_wall_ms(h->ctx));
}

int postbag__held_queue_add(struct held_queue *h, int lane, struct entry *e,
    enum hold_kind kind, const char *error)
{
    struct sender_context *ctx = h->ctx;
    enum db_sync sync = kind >= HOLD_DEAD ? DB_FULL : sync_for(error);
    /* Check the free space first.  Otherwise the copy to outbox_held could fail
     * halfway on every retry, and those writes would wear the flash. */
    int err = postbag__db_check_room_to_drain(ctx->db, ctx->port, e->bytes);

    if (err == POSTBAG_OK)
        err = postbag__lease_begin(ctx->lease, sync);
    if (err == POSTBAG_OK)
        err = finish(h, postbag__held_queue_copy(h, lane, e, kind, error));
    if (err == POSTBAG_OK)
        postbag__cursor_settle(h->cursor, lane, e, OUTCOME_HELD);
    if (err == POSTBAG_OK && kind >= HOLD_DEAD)
        postbag__delivery_log_dead(h->log, error);
    return err;
}

/* Moves an unsettled row to the held queue, so that the cursor can pass it and
 * the delivered rows after it.  Returns 1 if the row is now settled, 0 if the
 * held queue has no room for it, or an error. */
static int add_overtaken(struct held_queue *h, int lane, struct entry *e)
{
    struct sender_context *ctx = h->ctx;
    uint32_t most =
        (uint32_t)lesser(h->limit.max_per_key, h->cursor->lanes[lane].size);
    struct row row;
    int before;
    int err = postbag__outbox_fetch(&ctx->dest, e->seq, &ctx->arena, &row);

    if (err == POSTBAG_ENOTFOUND) {
        /* The row was dropped before the relay reserved it. */
        postbag__cursor_settle(h->cursor, lane, e, OUTCOME_GONE);
        return 1;
    }
    if (row.is_damaged) {
        err = postbag__cursor_drop(h->cursor, lane, e, OUTCOME_DAMAGED);
        return err == POSTBAG_OK ? 1 : err;
    }
    if (err != POSTBAG_OK || !postbag__held_queue_has_room(h, lane, e))
        return err;
    before = postbag__held_before(&ctx->dest, e->seq, most);
    if (before < 0 || (uint32_t)before == most)
        return before < 0 ? before : 0;
    err = postbag__held_queue_add(h, lane, e, HOLD_DUE, NULL);
    return err == POSTBAG_OK ? 1 : err;
}

int postbag__held_queue_add_overtaken(struct held_queue *h)
{
    for (int i = 0; i < POSTBAG__LANES; i++) {
        struct entry *e;
        int is_settled = 1;

        while (is_settled == 1 &&
               (e = postbag__lane_overtaken(&h->cursor->lanes[i])) != NULL)
            is_settled = add_overtaken(h, i, e);
        if (is_settled < 0)
            return is_settled;
    }
    return POSTBAG_OK;
}

/* ---- held rows ---- */

static int has_ended(const struct held_queue *h, int64_t seq)
{
    for (int i = 0; i < h->ended_count; i++)
        if (h->ended[i].seq == seq)
            return 1;
    return 0;
}

/* Returns 1 if the row is in flight, or has ended and is still in outbox_held. */
static int is_unsettled(const struct held_queue *h, int64_t seq)
{
    return has_ended(h, seq) || postbag__window_has_held(h->window, seq);
}

int postbag__held_queue_is_pinned(
    const struct held_queue *h, int lane, int64_t seq)
{
    return is_unsettled(h, seq) || seq > h->cursor->lanes[lane].saved;
}

/* Finds the oldest row of the key that has not ended, and sets row->follower to it if
 * it waits 'behind'.  The table is read anew for each send, because an operator may
 * have requeued or discarded rows of the key.  Returns 1, 0 or an error. */
static int find_follower(struct held_queue *h, struct ended_row *row)
{
    struct stmt s;
    int found = postbag__held_select_key(&h->ctx->dest, &s, row->seq);

    while (found == 1 && has_ended(h, postbag__col_i64(&s, 0)))
        found = postbag__row(&s);
    if (found == 1)
        found = postbag__col_i64(&s, 1) != 0;
    row->follower = found == 1 ? postbag__col_i64(&s, 0) : 0;
    row->may_have_follower = found != 0;
    postbag__finish(&s);
    return found;
}

int postbag__held_queue_next(struct held_queue *h, const struct turn *t,
    struct held_walk *walk, struct row *out)
{
    const struct due now = due_now(h, t->now_us);
    int64_t seq = 0;
    int found = 0;

    while (found == 0 && walk->ended < h->ended_count) {
        struct ended_row *row = &h->ended[walk->ended++];

        if (row->lane != t->lane || !row->may_have_follower ||
            postbag__window_has_held(h->window, row->follower))
            continue;
        found = find_follower(h, row);
        seq = row->follower;
    }
    walk->is_follower = found != 0;
    if (found == 0)
        found =
            postbag__held_due(&h->ctx->dest, t->lane, walk->skip, &now, &seq);
    return found == 1
               ? postbag__held_fetch(&h->ctx->dest, seq, &h->ctx->arena, out)
               : found;
}

int postbag__held_queue_may_send(const struct held_queue *h)
{
    const struct window *w = h->window;
    int rows = h->ended_count;

    /* Without ended rows, the send window limits the repeats, unless it has grown. */
    if (rows == 0 && h->cursor->flow->extra == 0)
        return 1;
    for (uint32_t i = 0; i < w->size; i++)
        rows += w->slots[i].used && w->slots[i].is_held;
    return rows < HELD_GROUP;
}

int postbag__held_queue_plan(struct held_queue *h, int64_t now_us)
{
    const struct due now = due_now(h, now_us);
    int err = postbag__held_next_due(&h->ctx->dest, &now, &h->retry_ms);

    h->retry_ms = greater(h->retry_ms, now.ms + POLL_MS);
    return err;
}

static void log_loss(struct held_queue *h, const char *loss, int count)
{
    if (loss != NULL && strcmp(loss, "ttl") == 0)
        postbag__delivery_log_count(h->log, LOSS_EXPIRED, count);
    if (loss != NULL && strcmp(loss, "damaged") == 0)
        postbag__delivery_log_count(h->log, LOSS_DAMAGED, count);
}

int postbag__held_queue_remove(
    struct held_queue *h, const int64_t seqs[], int count, const char *loss)
{
    int64_t wall_ms = sender_wall_ms(h->ctx);
    int err = postbag__lease_begin(h->ctx->lease, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    for (int i = 0; i < count && err == POSTBAG_OK; i++) {
        /* A row that was sent and awaits its result must not be dropped, unless
         * it is damaged. */
        assert(strcmp(loss, "damaged") == 0 || !is_unsettled(h, seqs[i]));
        err = postbag__held_remove(&h->ctx->dest, seqs[i], loss, wall_ms);
    }
    err = finish(h, err);
    if (err == POSTBAG_OK)
        log_loss(h, loss, count);
    return err;
}

/* ---- ended rows ---- */

/* Removes the first `count` ended rows from outbox_held.  After an error, they stay in
 * h->ended for the next try.  Removing a row twice does no harm. */
static int remove_first(struct held_queue *h, int count)
{
    int64_t wall_ms = sender_wall_ms(h->ctx);
    int err = postbag__lease_begin(h->ctx->lease, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    for (int i = 0; i < count && err == POSTBAG_OK; i++)
        err = postbag__held_remove(
            &h->ctx->dest, h->ended[i].seq, h->ended[i].loss, wall_ms);
    err = finish(h, err);
    if (err != POSTBAG_OK)
        return err;
    for (int i = 0; i < count; i++)
        log_loss(h, h->ended[i].loss, 1);
    h->ended_count -= count;
    memmove(
        h->ended, h->ended + count, (size_t)h->ended_count * sizeof(*h->ended));
    h->is_awaited &= h->ended_count > 0;
    return POSTBAG_OK;
}

static int remove_ended(struct held_queue *h)
{
    int err = remove_first(h, h->ended_count);

    postbag__flow_note_more(h->cursor->flow);
    /* On a full disk, the WAL may still have room to remove a single row. */
    if (err == POSTBAG_ENOSPC && h->ended_count > 1)
        (void)remove_first(h, 1);
    return err;
}

/* While messages are sent one at a time, to find one that causes disconnects or
 * crashes, each row is removed at once.  So is a row with repeated crashes, or the next
 * crash would count against it although it was delivered. */
int postbag__held_queue_end(struct held_queue *h, struct ended_row row)
{
    int err = h->ended_count == HELD_GROUP ? remove_ended(h) : POSTBAG_OK;

    if (h->ended_count == HELD_GROUP)
        return err;
    if (h->ended_count == 0)
        h->ended_us = sender_now_us(h->ctx);
    for (int i = 0; i < h->ended_count; i++)
        if (h->ended[i].follower == row.seq)
            h->ended[i].may_have_follower = 0;
    row.may_have_follower = row.key != 0;
    if (row.may_have_follower)
        h->retry_ms = 0;
    h->ended[h->ended_count++] = row;
    if (!row.has_crashed && !postbag__flow_isolates(h->cursor->flow))
        return POSTBAG_OK;
    err = remove_ended(h);
    /* After an error, the caller tries this row again. */
    if (err != POSTBAG_OK)
        h->ended_count--;
    return err;
}

/* Half a group is enough if it holds up further sends, so that the send window does
 * not run empty. */
int postbag__held_queue_has_group(const struct held_queue *h)
{
    return h->ended_count >= (int64_t)h->ctx->config->ack_batch ||
           (h->ended_count >= HELD_GROUP / 2 &&
               !postbag__held_queue_may_send(h));
}

int postbag__held_queue_await(
    struct held_queue *h, int lane, const struct entry *e)
{
    for (int i = 0; i < h->ended_count; i++) {
        const struct ended_row *row = &h->ended[i];

        /* While the key has a follower, `e` must wait for that anyway. */
        if (row->key != e->key || row->lane != lane || row->follower != 0)
            continue;
        if (row->may_have_follower && find_follower(h, &h->ended[i]) != 0)
            continue;
        h->is_awaited |= lane > 0 || h->stats.live <= HELD_FEW;
        return 1;
    }
    return 0;
}

/* If no message is in flight or waits for a rate limit, no further row will join the
 * group soon. */
int64_t postbag__held_queue_save_deadline(const struct held_queue *h)
{
    int is_idle =
        h->window->used == 0 && h->cursor->flow->paced_us == INT64_MAX;

    if (h->ended_count == 0)
        return INT64_MAX;
    if (is_idle || h->is_awaited || postbag__held_queue_has_group(h))
        return h->ended_us;
    return h->ended_us + (int64_t)h->ctx->config->ack_delay_ms * 1000;
}

int postbag__held_queue_save(struct held_queue *h, int64_t now_us, int force)
{
    if (h->ended_count == 0 ||
        (!force && now_us < postbag__held_queue_save_deadline(h)))
        return POSTBAG_OK;
    return remove_ended(h);
}

int postbag__held_queue_save_row(struct held_queue *h, int64_t seq)
{
    for (int i = 0; i < h->ended_count; i++)
        if (h->ended[i].seq == seq || h->ended[i].follower == seq)
            return remove_ended(h);
    return POSTBAG_OK;
}

void postbag__held_queue_abandon(struct held_queue *h)
{
    h->ended_count = h->is_awaited = 0;
}

/* ---- failed rows ---- */

/* The table must release a follower first, or the release would clear its retry time. */
int postbag__held_queue_reschedule(struct held_queue *h, int64_t seq,
    const struct due *due, const char *error, enum attempts attempts)
{
    const struct due later =
        sender_due_in(h->ctx, h->ctx->config->retry_cap_ms);
    int err = postbag__held_queue_save_row(h, seq);

    if (err == POSTBAG_OK)
        err = postbag__lease_begin(h->ctx->lease, sync_for(error));
    if (err != POSTBAG_OK)
        return err;
    return finish(h, postbag__held_reschedule(&h->ctx->dest, seq,
                         due != NULL ? due : &later, error, attempts));
}

int postbag__held_queue_dead_letter(
    struct held_queue *h, int64_t seq, const char *error, int is_retryable)
{
    struct sender_context *ctx = h->ctx;
    struct due due;
    int err = postbag__held_queue_save_row(h, seq);

    if (err == POSTBAG_OK)
        err = postbag__lease_begin(ctx->lease, DB_FULL);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__held_dead_letter(&ctx->dest, seq, error, sender_wall_ms(ctx),
        requeue_time(ctx, is_retryable, &due));
    err = postbag__lease_end(ctx->lease, err);
    if (err == POSTBAG_OK)
        postbag__held_queue_note_dead(h, error);
    return err;
}

/* ---- dead letters ---- */

void postbag__held_queue_note_dead(struct held_queue *h, const char *error)
{
    postbag__held_queue_try_refresh(h);
    postbag__delivery_log_dead(h->log, error);
    /* Allow a check for excess dead letters now.  The cursor has already passed
     * this row, so it can be dropped without waiting for the next save. */
    h->may_trim = 1;
}

int postbag__held_queue_revive(struct held_queue *h, int64_t seq)
{
    struct sender_context *ctx = h->ctx;
    int err = postbag__lease_begin(ctx->lease, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    err = SQL_RUN(ctx->db,
        "UPDATE outbox_held SET state = 'behind' WHERE dest = ?1"
        " AND state = 'retry' AND seq > ?2 AND (key, priority) = (SELECT key,"
        " priority FROM outbox_held WHERE dest = ?1 AND seq = ?2 AND state = "
        "'dead')",
        SQL_TEXT(ctx->dest.name), SQL_INT(seq));
    if (err == POSTBAG_OK)
        err = SQL_RUN(ctx->db,
            REQUEUE " WHERE dest = ?1 AND seq = ?2 AND state = 'dead'",
            SQL_TEXT(ctx->dest.name), SQL_INT(seq));
    return finish(h, err);
}

int postbag__held_queue_requeue(struct held_queue *h, int64_t now_us)
{
    struct sender_context *ctx = h->ctx;
    int64_t room = (int64_t)h->limit.max_rows / 8 * 7 - h->stats.live;
    int64_t most = greater(1, lesser(room, REQUEUE_ROWS));
    int64_t count;
    int err;

    if (h->requeue_ms > now_us / 1000 || h->limit.is_reached)
        return POSTBAG_OK;
    err = postbag__lease_begin(ctx->lease, DB_FULL);
    if (err != POSTBAG_OK)
        return err;
    err = SQL_RUN(ctx->db,
        REQUEUE " WHERE dest = ?1 AND seq IN (SELECT seq FROM outbox_held"
                "  WHERE " AWAITS_REQUEUE
                " AND due_ms <= ?2 ORDER BY due_ms LIMIT ?3)",
        SQL_TEXT(ctx->dest.name), SQL_INT(now_us / 1000), SQL_INT(most));
    count = postbag__changes(ctx->db);
    /* Rows that died one after another also come due so.  Let the next ones gather. */
    if (err == POSTBAG_OK && count < most)
        h->gather_ms = now_us / 1000 + ctx->config->ack_delay_ms;
    err = finish(h, err);
    if (err == POSTBAG_OK)
        postbag__log(ctx->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "%lld dead messages are requeued (dead_requeue_s)",
            (long long)count);
    return err;
}

/* Returns 1 if there are too many dead letters, and it is worth trying to drop
 * some.
 *
 * A dead letter can be dropped only after the saved cursor has passed it, so a
 * try may drop nothing.  The next try then waits until the cursor is saved
 * again, or until a held or unconfirmed row becomes dead (may_trim). */
int postbag__held_queue_must_trim(const struct held_queue *h)
{
    return (h->may_trim || h->trim_saves != h->cursor->saves) &&
           (h->stats.dead > h->limit.max_dead_rows ||
               h->stats.dead_bytes > h->limit.max_dead_bytes);
}

/* Drops one batch of dead letters, if they exceed the limit `rows` or `bytes`.
 * Returns the number dropped, or an error. */
static int trim_to(struct held_queue *h, int64_t rows, uint32_t bytes)
{
    int dropped;
    int err = postbag__lease_begin(h->ctx->lease, DB_NORMAL);

    if (err != POSTBAG_OK)
        return err;
    dropped = postbag__held_trim_dead(
        &h->ctx->dest, (uint32_t)rows, bytes, sender_wall_ms(h->ctx));
    err = finish(h, dropped < 0 ? dropped : POSTBAG_OK);
    if (err != POSTBAG_OK)
        return err;
    postbag__delivery_log_count(h->log, LOSS_TRIMMED, dropped);
    h->may_trim = dropped != 0;
    h->trim_saves = h->cursor->saves;
    return dropped;
}

int postbag__held_queue_trim(struct held_queue *h)
{
    int dropped = 0;

    if (postbag__held_queue_must_trim(h))
        dropped = trim_to(h, h->limit.max_dead_rows, h->limit.max_dead_bytes);
    return dropped < 0 ? dropped : POSTBAG_OK;
}

/* Drops some rows because the held queue exceeds its share of the disk.  Dead
 * rows go first, then bulk rows, then urgent rows.
 *
 * A dead row cannot be dropped until the saved cursor has passed it.  No bulk
 * or urgent row is dropped in its place meanwhile.
 *
 * These bulk and urgent rows are always kept:
 * - delivered messages that were queued again (column `replay`);
 * - rows that the saved cursor has not passed yet;
 * - rows that were sent, and whose result is not stored yet. */
int postbag__held_queue_shed(struct held_queue *h)
{
    int64_t most = lesser(h->limit.excess - h->limit.dead_excess, SHED_ROWS);
    int64_t seqs[SHED_ROWS];
    int count = 0;
    int err;

    assert(h->limit.excess > 0);
    if (h->limit.dead_excess > 0) {
        int trimmed =
            trim_to(h, h->stats.dead - h->limit.dead_excess, UINT32_MAX);

        if (trimmed != 0 || most == 0)
            return trimmed;
    }
    for (int is_urgent = 0; is_urgent <= 1; is_urgent++) {
        int64_t seq = 0;
        int found = 1;

        while (found == 1 && count < most) {
            found = SQL_FIND(h->ctx->db,
                "SELECT seq FROM outbox_held h CROSS JOIN outbox_cursor c"
                " WHERE h.dest = ?1 AND seq > ?2 AND state <> 'dead'"
                " AND NOT replay AND c.dest = ?1 AND lane = priority"
                " AND seq <= acked AND (priority > 0) = ?3 ORDER BY seq",
                SQL_TEXT(h->ctx->dest.name), SQL_INT(seq), SQL_INT(is_urgent),
                SQL_TO(&seq));
            if (found == 1 && !is_unsettled(h, seq))
                seqs[count++] = seq;
        }
        if (found < 0)
            return found;
    }
    err = postbag__held_queue_remove(h, seqs, count, "dead_overflow");
    if (err != POSTBAG_OK)
        return err;
    postbag__delivery_log_count(h->log, LOSS_TRIMMED, count);
    return count;
}

int64_t postbag__held_queue_deadline(const struct held_queue *h)
{
    int64_t ms = h->retry_ms;

    if (!h->limit.is_reached && h->requeue_ms < ms)
        ms = h->requeue_ms;
    return ms == INT64_MAX ? INT64_MAX : ms * 1000;
}
