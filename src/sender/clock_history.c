/* SPDX-License-Identifier: MIT */
/* See clock_history.h. */
#include "sender/clock_history.h"

#include <stdlib.h>
#include <string.h>

#include "base/lesser.h"
#include "schema/on_demand_sql.h"

enum {
    CLOCK_STEP_MS = 500,   /* a smaller change of the start is no step */
    SAVED_DRIFT_MS = 2000, /* a smaller one is not stored */
    KEPT_BOOTS = 32,
    LOCKED_RETRY_MS = 100,
    FAILED_RETRY_MS = 3600 * 1000
};

static enum clock_state worse_state(enum clock_state a, enum clock_state b)
{
    return a > b ? a : b;
}

/* ---- spans ---- */

static void begin_span(struct clock_history *h, struct clock_span span,
    int64_t newest, int64_t now_ms)
{
    int64_t last = 0;

    /* The engine may not have noticed the last rows from before the change. */
    if (SQL_GET(h->ctx->db, "SELECT max(seq) FROM outbox", SQL_TO(&last)) != 0)
        last = 0;
    h->spans[0].upto = greater(newest, last);
    h->spans[0].to_ms = now_ms;
    if (h->count == CLOCK_SPANS)
        h->earlier = worse_state(h->earlier, h->spans[--h->count].state);
    memmove(h->spans + 1, h->spans, (size_t)h->count++ * sizeof(span));
    h->spans[0] = span;
}

void postbag__clock_history_step(
    struct clock_history *h, const struct sender_context *ctx, int64_t newest)
{
    /* The state is read first, since NTP steps a clock before it calls it synchronized. */
    enum clock_state state = postbag__clock_state(ctx->port);
    const struct moment now = postbag__moment_now(ctx->port, ctx->boot);
    const struct clock_span span = {
        .after = h->ctx == NULL ? newest : h->seen_seq,
        .upto = INT64_MAX,
        .from_ms = h->ctx == NULL ? now.mono_ms : h->seen_ms,
        .to_ms = INT64_MAX,
        .start_ms = now.wall_ms - now.mono_ms,
        .state = state};

    if (h->ctx == NULL) {
        *h = (struct clock_history){.ctx = ctx,
            .spans = {span},
            .count = 1,
            .earlier = state,
            .first_seq = newest};
        h->saved = postbag__clock_history_start(h, ctx->boot);
    } else if (state != h->spans[0].state ||
               (state != CLOCK_TRUSTED &&
                   llabs(span.start_ms - h->spans[0].start_ms) >
                       CLOCK_STEP_MS)) {
        begin_span(h, span, newest, now.mono_ms);
    }
    h->seen_seq = newest;
    h->seen_ms = now.mono_ms;
}

static enum clock_state state_at(const struct clock_history *h, int64_t mono_ms)
{
    enum clock_state state = CLOCK_TRUSTED;

    for (int i = 0; i < h->count; i++)
        if (mono_ms >= h->spans[i].from_ms && mono_ms <= h->spans[i].to_ms)
            state = worse_state(state, h->spans[i].state);
    return mono_ms < h->spans[h->count - 1].from_ms ? h->earlier : state;
}

/* Returns the time since boot at which the span's clock showed the row's time, or 0 if it
 * never did.  A row appears only with its commit, which may come a while after the put. */
static int64_t find_in_span(
    const struct clock_span *span, const struct row *row, int64_t now_ms)
{
    enum { LONGEST_TRANSACTION_MS = 60000 };
    int64_t first_ms = greater(span->from_ms - LONGEST_TRANSACTION_MS, 1);
    int64_t last_ms = lesser(span->to_ms, now_ms);

    if (row->created_ms < span->start_ms + first_ms ||
        row->created_ms > span->start_ms + last_ms + CLOCK_STEP_MS)
        return 0;
    return lesser(row->created_ms - span->start_ms, last_ms);
}

/* A row that appeared around a step may fit both spans, and then stays without a time
 * since boot. */
static enum clock_state place_plain_row(
    const struct clock_history *h, struct row *row)
{
    int64_t now_ms = sender_now_us(h->ctx) / 1000;
    int64_t mono_ms = 0;
    int is_ambiguous = 0;
    enum clock_state possible =
        row->seq <= h->spans[h->count - 1].after ? h->earlier : CLOCK_TRUSTED;
    enum clock_state fitting = CLOCK_TRUSTED;

    for (int i = 0; i < h->count; i++) {
        const struct clock_span *span = &h->spans[i];

        if (row->seq <= span->after || row->seq > span->upto)
            continue;
        int64_t found_ms = find_in_span(span, row, now_ms);

        possible = worse_state(possible, span->state);
        if (found_ms == 0)
            continue;
        is_ambiguous |= mono_ms != 0 &&
                        llabs(found_ms - mono_ms) > INT64_C(2) * CLOCK_STEP_MS;
        mono_ms = found_ms;
        fitting = worse_state(fitting, span->state);
    }
    if (mono_ms == 0 || is_ambiguous)
        return possible;
    row->mono_ms = mono_ms;
    memcpy(row->boot, h->ctx->boot, BOOT_MARK);
    return fitting;
}

enum clock_state postbag__clock_history_place(
    const struct clock_history *h, struct row *row, enum clock_state unknown)
{
    if (row->mono_ms <= 0)
        return row->seq <= h->first_seq ? unknown : place_plain_row(h, row);
    return memcmp(row->boot, h->ctx->boot, BOOT_MARK) == 0
               ? state_at(h, row->mono_ms)
               : unknown;
}

/* ---- stored starts ---- */

struct boot_start postbag__clock_history_start(
    const struct clock_history *h, const uint8_t boot[BOOT_MARK])
{
    struct boot_start b = {0};
    struct db *db = h->ctx->db;
    int found =
        postbag__has_column(db, "outbox_boot", "start_ms") &&
        SQL_FIND(db,
            "SELECT start_ms, slack_ms, mono_ms, ifnull(until_ms, ?2)"
            " FROM main.outbox_boot WHERE boot = ?1"
            " AND start_ms BETWEEN 1 AND 1 << 42"
            " AND mono_ms BETWEEN 0 AND 1 << 42"
            " AND slack_ms BETWEEN 0 AND ?3",
            SQL_BLOB(boot, BOOT_MARK), SQL_INT(INT64_MAX),
            SQL_INT(CLOCK_TOLERANCE_MS), SQL_TO(&b.start_ms),
            SQL_TO(&b.slack_ms), SQL_TO(&b.mono_ms), SQL_TO(&b.until_ms)) == 1;

    return found ? b : (struct boot_start){0};
}

int64_t postbag__clock_history_sure_ms(const struct clock_history *h)
{
    const struct boot_start *b = &h->saved;

    if (h->ctx == NULL || b->start_ms == 0 || b->until_ms != INT64_MAX ||
        b->mono_ms > h->seen_ms)
        return 0;
    return b->mono_ms + postbag__server_clock_sure_for_ms(b->slack_ms);
}

/* Returns what outbox_boot should say of this boot. */
static struct boot_start wanted_start(const struct clock_history *h)
{
    struct server_clock *c = &h->ctx->shared->server_clock;
    struct time_range now = postbag__server_clock_range(c, h->seen_ms);
    int64_t slack_ms = greater(now.latest_ms - now.earliest_ms, 0);
    struct boot_start b = h->saved;
    int64_t start_ms = now.earliest_ms + slack_ms / 2 - h->seen_ms;

    if (h->spans[0].state == CLOCK_TRUSTED)
        b.until_ms = lesser(b.until_ms, h->seen_ms);
    else if (postbag__server_clock_is_sure(c, h->seen_ms) &&
             (!h->is_refreshed ||
                 llabs(start_ms - b.start_ms) > SAVED_DRIFT_MS ||
                 b.until_ms != INT64_MAX))
        b = (struct boot_start){start_ms, slack_ms, h->seen_ms, INT64_MAX};
    return b;
}

static int write_start(const struct sender_context *ctx, struct boot_start b)
{
    int err = postbag__exec(ctx->db, CREATE_OUTBOX_BOOT);

    if (err == POSTBAG_OK)
        err = SQL_RUN(ctx->db,
            "DELETE FROM main.outbox_boot WHERE boot NOT IN (SELECT boot FROM"
            " main.outbox_boot WHERE boot <> ?1 ORDER BY start_ms DESC"
            " LIMIT ?2)",
            SQL_BLOB(ctx->boot, BOOT_MARK), SQL_INT(KEPT_BOOTS - 1));
    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(ctx->db,
        "INSERT INTO main.outbox_boot VALUES (?1, ?2, ?3, ?4, ?5)",
        SQL_BLOB(ctx->boot, BOOT_MARK), SQL_INT(b.start_ms),
        SQL_INT(b.slack_ms), SQL_INT(b.mono_ms),
        SQL_INT_IF(b.until_ms != INT64_MAX, b.until_ms));
}

/* The commit is synced, because the row is needed only after a power cut. */
void postbag__clock_history_save(struct clock_history *h)
{
    const struct sender_context *ctx = h->ctx;
    struct boot_start b = wanted_start(h);

    if (h->seen_ms < h->retry_ms ||
        (b.mono_ms == h->saved.mono_ms && b.start_ms == h->saved.start_ms &&
            b.until_ms == h->saved.until_ms))
        return;
    int err = postbag__db_check_room(ctx->db, ctx->port, 0);

    if (err == POSTBAG_OK)
        err = postbag__lease_begin(ctx->lease, DB_FULL);
    if (err == POSTBAG_OK)
        err = postbag__lease_end(ctx->lease, write_start(ctx, b));
    h->is_refreshed |= err == POSTBAG_OK;
    if (err == POSTBAG_OK)
        h->saved = b;
    else
        h->retry_ms = h->seen_ms + (err == POSTBAG_EBUSY ? LOCKED_RETRY_MS
                                                         : FAILED_RETRY_MS);
}
