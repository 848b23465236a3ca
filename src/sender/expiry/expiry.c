/* SPDX-License-Identifier: MIT */
/* See expiry.h. */
#include "sender/expiry/expiry.h"

#include "base/lesser.h"
#include "base/moment.h"
#include "db/db.h"
#include "outbox/lane.h"
#include "outbox/lease.h"
#include "outbox/oversize.h"
#include "sender/expiry/ttl_store.h"

enum {
    LANE_ROWS = 256, /* the most rows that one search reads per lane */
    HELD_ROWS = 64,
    SOON_MS = 1000,
    /* The longest wait between searches for expired rows.  The wait is limited
     * because setting the wall clock can make rows expire earlier than
     * planned. */
    LATEST_MS = 60 * 1000,
    /* After adding a first-seen mark, wait at least this long to add another. */
    MARK_US = 5 * 1000 * 1000
};

int postbag__expiry_load(struct expiry *x)
{
    x->is_seen_unsaved = 0;
    x->due_us = 0;
    x->bulk_after = 0;
    x->discards =
        (struct discards){.may_change = 1, .refreshes = x->held->refreshes - 1};
    return postbag__ttl_load(&x->ctx->dest, &x->seen);
}

/* ---- the rule: how long a row may still wait ---- */

/* Returns the row's remaining lifetime: its ttl_ms minus its age.  The age comes
 * from the row's timestamps.  If those are unusable, it counts from when a relay
 * first saw the row. */
int64_t postbag__expiry_left_ms(
    const struct expiry *x, const struct row *row, int64_t now_us)
{
    struct moment now = postbag__moment_at(x->ctx->port, x->ctx->boot, now_us);

    return postbag__row_over_in_ms(
        row, &now, postbag__first_seen_age_ms(&x->seen, row->seq, &now));
}

/* ---- when to look for expired rows again ---- */

static void plan_in(struct expiry *x, int64_t now_us, int64_t ms)
{
    int64_t at_us = now_us + lesser(ms, LATEST_MS) * 1000;

    if (ms != INT64_MAX && at_us < x->due_us)
        x->due_us = at_us;
}

void postbag__expiry_plan(struct expiry *x)
{
    uint32_t changes = x->cursor->saves + x->held->refreshes;

    if (changes == x->changes)
        return;
    x->changes = changes;
    x->discards.may_change |= x->held->stats.live > 0;
    if (postbag__held_queue_has_work(x->held) || x->discards.requests.upto != 0)
        plan_in(x, sender_now_us(x->ctx), SOON_MS);
}

/* ---- the head of a lane ---- */

/* Returns the row's remaining lifetime in ms, or an error.  The lifetime is 0 if
 * the row has expired or was discarded. */
static int64_t time_left_ms(
    struct expiry *x, const struct row *row, int64_t now_us)
{
    int64_t left_ms = postbag__expiry_left_ms(x, row, now_us);
    int is_discarded = left_ms > 0 ? expiry_is_discarded(x, row->seq) : 0;

    if (is_discarded < 0)
        return is_discarded;
    return is_discarded ? 0 : left_ms;
}

/* Finds how far the lane's cursor can move over expired or discarded rows at the
 * front of the lane.  Sets *last to the seq of the last such row, or to 0 if there
 * is none.  Sets *count to the number of rows that the search has passed.
 *
 * One search reads at most LANE_ROWS rows.  If they are all for other destinations,
 * *last is set to the last of them.  The cursor then moves past them, and the next
 * search reaches later rows. */
static int find_last(
    struct expiry *x, int lane, int64_t now_us, int64_t *last, int *count)
{
    struct ageing found;
    struct stmt s;
    int64_t after = x->cursor->lanes[lane].acked;
    int64_t left_ms = 0;
    int rows = 0;
    int has_row;
    int err = POSTBAG_OK;

    *last = *count = 0;
    if (lane == 0 && x->bulk_after > after) {
        after = x->bulk_after;
        rows = x->bulk_others;
    }
    has_row =
        postbag__ttl_select_ahead(&x->ctx->dest, &s, lane, after, LANE_ROWS);
    for (; has_row == 1; has_row = postbag__row(&s)) {
        postbag__ttl_read(&s, &found);
        /* Stop at a row that was put after the sender last refreshed its cursors.
         * The next refresh finds that row and schedules another search. */
        if (found.row.seq > x->cursor->newest)
            break;
        if (found.is_ours)
            left_ms = time_left_ms(x, &found.row, now_us);
        if (left_ms != 0)
            break;
        ++*count;
        if (found.is_ours || ++rows == LANE_ROWS)
            *last = found.row.seq;
    }
    postbag__finish(&s);
    if (left_ms < 0)
        err = (int)left_ms;
    else if (has_row < 0)
        err = has_row;
    if (lane == 0 && *last == 0 && err == POSTBAG_OK) {
        x->bulk_after = has_row == 1 ? found.row.seq - 1 : x->cursor->newest;
        x->bulk_others = rows;
    }
    if (*last == 0 && left_ms > 0)
        plan_in(x, now_us, left_ms);
    return err;
}

static int drop_entry(struct expiry *x, int lane, struct entry *e)
{
    struct row row;
    int err = postbag__fetch_unless_oversize(
        &x->ctx->dest, e->seq, &x->ctx->arena, &row);

    if (err == POSTBAG_OK || err == POSTBAG_EINVAL) {
        int is_discarded = expiry_is_discarded(x, e->seq);

        if (is_discarded < 0)
            return is_discarded;
        return postbag__cursor_drop(x->cursor, lane, e,
            is_discarded ? OUTCOME_DISCARDED : OUTCOME_EXPIRED);
    }
    if (row.is_damaged)
        return postbag__cursor_drop(x->cursor, lane, e, OUTCOME_DAMAGED);
    if (err != POSTBAG_ENOTFOUND)
        return err;
    /* The row is gone from the log: it was dropped before the relay reserved it.
     * Whoever dropped it has already counted the loss. */
    postbag__cursor_settle(x->cursor, lane, e, OUTCOME_GONE);
    return POSTBAG_OK;
}

/* Returns the lane's first row, or NULL if there is none or it is in flight. */
static struct entry *head_of(struct lane *l)
{
    struct entry *e = l->count > 0 ? postbag__lane_at(l, 0) : NULL;

    return e != NULL && e->state != ENTRY_FLYING ? e : NULL;
}

/* Returns 1 if the drop of `count` rows up to `last` should wait for more rows.  Rows
 * that were put one after another also expire so, and each drop needs a commit to
 * reserve its rows.  So a lane reserves only as often as its cursor is saved. */
static int gathers(
    struct expiry *x, int lane, int64_t last, int count, int64_t now_us)
{
    if (last <= x->cursor->lanes[lane].sent_hi ||
        count >= lesser(x->cursor->save_rows, LANE_ROWS))
        return 0;
    if (now_us < x->gather_us[lane]) {
        plan_in(x, now_us, (x->gather_us[lane] - now_us + 999) / 1000);
        return 1;
    }
    x->gather_us[lane] = now_us + (int64_t)x->ctx->config->ack_delay_ms * 1000;
    return 0;
}

static int expire_lane(struct expiry *x, int lane, int64_t now_us)
{
    struct lane *l = &x->cursor->lanes[lane];
    struct entry *e;
    int64_t last = 0;
    int count = 0;
    int err;

    if (l->count > 0 && head_of(l) == NULL)
        return POSTBAG_OK;
    err = find_last(x, lane, now_us, &last, &count);
    if (err != POSTBAG_OK || last == 0 || gathers(x, lane, last, count, now_us))
        return err;
    plan_in(x, now_us, 0);
    err = postbag__cursor_reserve(x->cursor, lane, last);
    if (err == POSTBAG_OK)
        err = postbag__cursor_scan(x->cursor, lane, x->held->stats.newest);
    while (err == POSTBAG_OK && (e = head_of(l)) != NULL && e->seq <= last)
        err = drop_entry(x, lane, e);
    return err;
}

/* ---- held rows ---- */

static int expire_held(struct expiry *x, int64_t now_us)
{
    int64_t expired[HELD_ROWS];
    int count = 0;
    int has_row = 1;

    for (int i = 0; i < HELD_ROWS; i++) {
        struct ageing found;
        const struct row *row = &found.row;
        int64_t left_ms;

        has_row = postbag__ttl_held(&x->ctx->dest, x->held_after, &found);
        if (has_row != 1)
            break;
        x->held_after = row->seq;
        left_ms = postbag__expiry_left_ms(x, row, now_us);
        if (left_ms == 0 &&
            !postbag__held_queue_is_pinned(x->held, row->priority, row->seq))
            expired[count++] = row->seq;
        /* After a drop, wait a little, so that the next rows share a commit. */
        plan_in(x, now_us,
            count > 0 || left_ms == 0 ? greater(left_ms, SOON_MS) : left_ms);
    }
    if (has_row == 1)
        plan_in(x, now_us, SOON_MS);
    else
        x->held_after = 0;
    if (has_row < 0)
        return has_row;
    return count > 0
               ? postbag__held_queue_remove(x->held, expired, count, "ttl")
               : POSTBAG_OK;
}

/* ---- first-seen times, for rows without a usable timestamp ---- */

static int save_seen(struct expiry *x)
{
    int err = postbag__lease_begin(x->ctx->lease, DB_NORMAL);

    if (err == POSTBAG_OK)
        err = postbag__lease_end(
            x->ctx->lease, postbag__ttl_save(&x->ctx->dest, &x->seen));
    if (err == POSTBAG_OK)
        x->is_seen_unsaved = 0;
    return err;
}

static void add_mark(struct expiry *x, int64_t newest, int64_t now_us)
{
    struct moment now = postbag__moment_at(x->ctx->port, x->ctx->boot, now_us);
    int is_new = newest > postbag__first_seen_newest(&x->seen, &now);

    x->is_seen_unsaved |= postbag__first_seen_fix_clock(&x->seen, &now);
    if (is_new && now_us >= x->mark_us) {
        postbag__first_seen_add(&x->seen, newest, &now);
        x->mark_us = now_us + MARK_US;
        x->is_seen_unsaved = 1;
    } else if (is_new) {
        plan_in(x, now_us, (x->mark_us - now_us) / 1000 + 1);
    }
    if (x->is_seen_unsaved)
        plan_in(x, now_us, SOON_MS);
}

/* Updates the first-seen marks.  A mark records when the relay first saw a range of
 * rows.  A new mark is at first kept only in memory.  The next call saves it, but
 * only if its rows are still waiting.  So rows that are sent at once cause no
 * write. */
static int update_seen(struct expiry *x, int64_t now_us)
{
    /* `live` describes the rows that still need a first-seen time: the held rows,
     * and the log rows after live.settled.
     *
     * With receipts, unconfirmed rows need that time too, since they may be resent.
     * postbag__ttl_unstamped lowers live.settled to include them, but it finds only
     * those up to the saved cursors.  A delivered row beyond a saved cursor would
     * be missed.  So with receipts, take live.settled from the saved cursors
     * instead of the cursors in memory. */
    struct live_rows live = {.settled = postbag__cursor_passed(
                                 x->cursor, sender_uses_receipts(x->ctx))};
    int64_t newest = 0;
    int err = postbag__ttl_unstamped(&x->ctx->dest, &newest, &live);

    if (err != POSTBAG_OK)
        return err;
    /* Forget the first-seen marks that no row needs.  The call returns 1 if the
     * newest mark was among them.  In that case there is no mark left to save,
     * because all older marks have been saved already. */
    if (postbag__first_seen_forget(&x->seen, &live))
        x->is_seen_unsaved = 0;
    if (x->is_seen_unsaved)
        err = save_seen(x);
    if (newest <= live.settled)
        newest = live.last_held;
    if (err == POSTBAG_OK && newest > 0)
        add_mark(x, newest, now_us);
    return err;
}

/* ---- one search for expired rows ---- */

static int run_pass(struct expiry *x, int64_t now_us)
{
    int64_t due_us = x->due_us;
    int err;

    x->due_us = INT64_MAX;
    err = update_seen(x, now_us);
    for (int i = 0; i < POSTBAG__LANES && err == POSTBAG_OK; i++)
        err = expire_lane(x, i, now_us);
    if (err == POSTBAG_OK && x->discards.requests.upto != 0) {
        int has_more = postbag__discards_step(&x->discards, x->held);

        if (has_more == 1)
            plan_in(x, now_us, SOON_MS);
        err = has_more < 0 ? has_more : POSTBAG_OK;
    }
    if (err == POSTBAG_OK && x->held->stats.live > 0)
        err = expire_held(x, now_us);
    if (err != POSTBAG_OK)
        x->due_us = due_us;
    return err;
}

int postbag__expiry_step(struct expiry *x, int64_t now_us)
{
    if (x->discards.may_change && x->discards.refreshes != x->held->refreshes) {
        int has_changed = postbag__discards_load(&x->discards, x->held);

        if (has_changed < 0)
            return has_changed;
        if (has_changed)
            plan_in(x, now_us, 0);
        for (int i = 0; i < POSTBAG__LANES && has_changed; i++)
            postbag__lane_reconsider(&x->cursor->lanes[i]);
    }
    return now_us < x->due_us ? POSTBAG_OK : run_pass(x, now_us);
}
