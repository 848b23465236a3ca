/* SPDX-License-Identifier: MIT */
/* See clock_history.h. */
#include "sender/clock_history.h"

#include <stdlib.h>
#include <string.h>

#include "base/lesser.h"
#include "schema/on_demand_sql.h"

enum {
    CLOCK_STEP_MS = 500,  /* a smaller change of the start is no step */
    SAME_START_MS = 1000, /* starts that differ by no more date a row alike */
    SAVED_DRIFT_MS =
        2000, /* a smaller change by the server's clock is not stored */
    KEPT_BOOTS = 32,
    LOCKED_RETRY_MS = 100,
    FAILED_RETRY_MS = 3600 * 1000
};

static enum clock_state worse_state(enum clock_state a, enum clock_state b)
{
    return a > b ? a : b;
}

/* ---- spans ---- */

/* Returns 1 if the span's clock was doubted, or if the server's time disproves it. */
static int is_doubted(const struct clock_span *span, struct boot_start b)
{
    return span->state == CLOCK_DOUBTED ||
           (span->state == CLOCK_PRESUMED && b.start_ms != 0 &&
               llabs(span->start_ms - b.start_ms) > CLOCK_TOLERANCE_MS);
}

static void push_span(struct clock_history *h, struct clock_span span)
{
    if (h->count == CLOCK_SPANS) {
        const struct clock_span *oldest = &h->spans[--h->count];

        h->earlier = worse_state(h->earlier, oldest->state);
        if (is_doubted(oldest, h->saved))
            postbag__doubts_add(&h->ranges, oldest->after, oldest->upto);
    }
    memmove(h->spans + 1, h->spans, (size_t)h->count++ * sizeof(span));
    h->spans[0] = span;
    h->new_spans = (int)lesser(h->new_spans + 1, h->count);
}

static void begin_span(struct clock_history *h, struct clock_span span,
    int64_t newest, int64_t now_ms)
{
    int64_t last = 0;

    /* The engine may not have noticed the last rows from before the change. */
    if (SQL_GET(h->ctx->db, "SELECT max(seq) FROM outbox", SQL_TO(&last)) != 0)
        last = 0;
    h->spans[0].upto = greater(newest, last);
    h->spans[0].to_ms = now_ms;
    /* A clock that is set from GPS every few seconds must not wear the flash. */
    h->is_present_stored &=
        span.state == h->spans[0].state &&
        llabs(span.start_ms - h->stored_start_ms) <= SAME_START_MS;
    push_span(h, span);
}

/* Ends the last relay's span, if the clock has stepped since.  It may have stepped more than
 * once, so the span keeps only the rows that it shares with the one before it. */
static void cut_off_span(struct clock_history *h)
{
    struct clock_span *span = &h->spans[0];

    if (span->state == CLOCK_DOUBTED)
        postbag__doubts_add(&h->ranges, span->after,
            postbag__doubts_find_end(h->ctx->db, span, &h->first));
    span->upto = h->count > 1 ? h->spans[1].upto : span->after;
    span->to_ms = h->count > 1 ? h->spans[1].to_ms : span->from_ms;
}

/* Takes over what earlier relays have stored.  If the last one's span of this boot still has
 * the clock's start, it goes on, and so dates the rows that were put in between. */
static void begin_history(struct clock_history *h,
    const struct sender_context *ctx, struct clock_span first)
{
    struct stored_doubts stored;

    postbag__doubts_read(ctx, first.after, &stored);
    *h = (struct clock_history){.ctx = ctx,
        .count = stored.count,
        .earlier = first.state,
        .first = first,
        .seen_seq = first.after,
        .seen_ms = first.from_ms,
        .ranges = stored.ranges,
        .is_open = stored.is_open,
        .checked_seq = first.after};
    memcpy(h->spans, stored.spans, sizeof(h->spans));
    h->saved = postbag__clock_history_start(h, ctx->boot);
    const struct clock_span *last = &h->spans[0];
    int is_unended = h->count > 0 && last->upto == INT64_MAX;

    if (is_unended && llabs(last->start_ms - first.start_ms) <= SAME_START_MS) {
        h->is_present_stored = h->has_looked_back =
            last->state == CLOCK_DOUBTED;
        h->stored_start_ms = last->start_ms;
        h->seen_seq = h->checked_seq = last->after;
        h->seen_ms = last->from_ms;
        h->new_spans = 1;
        return;
    }
    if (is_unended)
        cut_off_span(h);
    push_span(h, first);
}

void postbag__clock_history_step(
    struct clock_history *h, const struct sender_context *ctx, int64_t newest)
{
    /* The state is read first, since NTP steps a clock before it calls it synchronized. */
    enum clock_state state = postbag__clock_state(ctx->port);
    const struct moment now = postbag__moment_now(ctx->port, ctx->boot);
    struct clock_span span = {.after = newest,
        .upto = INT64_MAX,
        .from_ms = now.mono_ms,
        .to_ms = INT64_MAX,
        .start_ms = now.wall_ms - now.mono_ms,
        .state = state};

    /* After a restore, new rows get seqs that the spans have given to others. */
    if (h->ctx == NULL || newest < h->seen_seq)
        begin_history(h, ctx, span);
    if (state != h->spans[0].state ||
        (state != CLOCK_TRUSTED &&
            llabs(span.start_ms - h->spans[0].start_ms) > CLOCK_STEP_MS)) {
        span.after = h->seen_seq;
        span.from_ms = h->seen_ms;
        begin_span(h, span, newest, now.mono_ms);
    }
    h->seen_seq = newest;
    h->seen_ms = now.mono_ms;
}

static enum clock_state state_at(const struct clock_history *h, int64_t mono_ms)
{
    int64_t watched_ms =
        greater(h->first.from_ms, h->spans[h->count - 1].from_ms);
    enum clock_state state = mono_ms < watched_ms ? h->earlier : CLOCK_TRUSTED;

    for (int i = 0; i < h->count; i++)
        if (mono_ms >= h->spans[i].from_ms && mono_ms <= h->spans[i].to_ms)
            state = worse_state(state, h->spans[i].state);
    return state;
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
 * since boot.  Its state is then the worst of `possible` and those of its spans. */
static enum clock_state place_plain_row(
    const struct clock_history *h, struct row *row, enum clock_state possible)
{
    int64_t now_ms = sender_now_us(h->ctx) / 1000;
    int64_t mono_ms = 0;
    int is_ambiguous = 0;
    enum clock_state fitting = CLOCK_TRUSTED;

    for (int i = 0; i < h->count; i++) {
        const struct clock_span *span = &h->spans[i];

        if (row->seq <= span->after || row->seq > span->upto)
            continue;
        int64_t found_ms = find_in_span(span, row, now_ms);

        possible = worse_state(possible, span->state);
        if (found_ms == 0)
            continue;
        is_ambiguous |=
            mono_ms != 0 && llabs(found_ms - mono_ms) > SAME_START_MS;
        mono_ms = found_ms;
        fitting = worse_state(fitting, span->state);
    }
    if (mono_ms == 0 || is_ambiguous)
        return possible;
    row->mono_ms = mono_ms;
    memcpy(row->boot, h->ctx->boot, BOOT_MARK);
    return fitting;
}

/* Returns 1 if the clock has stepped between a put of this boot and the relay's start. */
static int precedes_step(const struct clock_history *h, const struct row *row)
{
    int64_t fitting_ms = h->first.start_ms + lesser(row->mono_ms, h->seen_ms);

    return row->mono_ms < h->first.from_ms &&
           row->created_ms >= POSTBAG_CLOCK_IS_SET_MS &&
           (row->created_ms < fitting_ms - CLOCK_TOLERANCE_MS ||
               row->created_ms > fitting_ms + CLOCK_TOLERANCE_MS);
}

static enum clock_state place_node_row(
    const struct clock_history *h, struct row *row, enum clock_state noted)
{
    enum clock_state state = worse_state(state_at(h, row->mono_ms),
        row->seq <= h->first.after ? noted : CLOCK_TRUSTED);

    if (!precedes_step(h, row))
        return state;
    /* The time since boot may instead have stood still in a suspend, so the row only
     * gets the mark. */
    if (state == CLOCK_TRUSTED)
        row->mono_ms = 0;
    return CLOCK_DOUBTED;
}

enum clock_state postbag__clock_history_place(
    const struct clock_history *h, struct row *row, enum clock_state unknown)
{
    enum clock_state noted =
        row->is_unchecked && postbag__doubts_have(&h->ranges, row->seq)
            ? CLOCK_DOUBTED
            : CLOCK_TRUSTED;

    if (row->mono_ms <= 0) {
        if (row->seq > h->first.after)
            unknown = row->seq <= h->spans[h->count - 1].after ? h->earlier
                                                               : CLOCK_TRUSTED;
        return place_plain_row(h, row, worse_state(unknown, noted));
    }
    if (memcmp(row->boot, h->ctx->boot, BOOT_MARK) != 0)
        return worse_state(unknown, noted);
    return row->is_unchecked ? place_node_row(h, row, noted)
                             : state_at(h, row->mono_ms);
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

/* ---- stored doubts ---- */

/* Doubts the rows that were put in this boot before the relay started. */
static void look_back(struct clock_history *h)
{
    const struct doubted_ranges *r = &h->ranges;
    int64_t after = postbag__doubts_find_boot(
        h->ctx, &h->first, r->count > 0 ? r->list[r->count - 1].upto : 0);

    h->has_looked_back = 1;
    if (!postbag__doubts_concern(h->ctx->db, after, h->first.after))
        return;
    postbag__doubts_add(&h->ranges, after, h->first.after);
    h->has_changed = 1;
}

/* Sets has_changed if the next relay would miss a doubted span with rows from Node or plain
 * SQL, or would extend a doubt to rows that were put under a good clock. */
static void review_doubts(struct clock_history *h, struct boot_start b)
{
    int64_t checked_seq = h->checked_seq;

    if (!h->has_looked_back && is_doubted(&h->first, b))
        look_back(h);
    h->has_changed |= h->is_open && !is_doubted(&h->spans[0], b);
    for (int i = 0;
         i < h->new_spans && !h->is_present_stored && !h->has_changed; i++) {
        const struct clock_span *span = &h->spans[i];
        int64_t upto = i == 0 ? h->seen_seq : span->upto;

        if (!is_doubted(span, b))
            continue;
        h->has_changed = postbag__doubts_concern(
            h->ctx->db, greater(span->after, h->checked_seq), upto);
        checked_seq = greater(checked_seq, upto);
    }
    h->checked_seq = checked_seq;
}

static int write_doubts(const struct clock_history *h, struct boot_start b)
{
    struct clock_span spans[CLOCK_SPANS];

    for (int i = 0; i < h->count; i++) {
        spans[i] = h->spans[i];
        if (is_doubted(&spans[i], b))
            spans[i].state = CLOCK_DOUBTED;
    }
    return postbag__doubts_write(h->ctx, spans, h->count, &h->ranges);
}

static void note_doubts_written(struct clock_history *h, struct boot_start b)
{
    h->has_changed = 0;
    h->is_open = h->is_present_stored = is_doubted(&h->spans[0], b);
    h->stored_start_ms = h->spans[0].start_ms;
    h->checked_seq = h->spans[0].after;
    h->new_spans = 1;
}

/* ---- saving ---- */

/* The commit is synced, because its rows are needed after a power cut.  A commit for the
 * start takes a doubted span along, so that the next relay can date the rows in between. */
void postbag__clock_history_save(struct clock_history *h)
{
    const struct sender_context *ctx = h->ctx;
    struct boot_start b = wanted_start(h);
    int has_start = b.mono_ms != h->saved.mono_ms ||
                    b.start_ms != h->saved.start_ms ||
                    b.until_ms != h->saved.until_ms;

    review_doubts(h, b);
    int has_doubts = h->has_changed || (has_start && !h->is_present_stored &&
                                           is_doubted(&h->spans[0], b));

    if (h->seen_ms < h->retry_ms || (!has_start && !has_doubts))
        return;
    int err = postbag__db_check_room(ctx->db, ctx->port, 0);

    if (err == POSTBAG_OK)
        err = postbag__lease_begin(ctx->lease, DB_FULL);
    if (err == POSTBAG_OK) {
        if (has_start)
            err = write_start(ctx, b);
        if (has_doubts && err == POSTBAG_OK)
            err = write_doubts(h, b);
        err = postbag__lease_end(ctx->lease, err);
    }
    if (err != POSTBAG_OK) {
        h->retry_ms = h->seen_ms + (err == POSTBAG_EBUSY ? LOCKED_RETRY_MS
                                                         : FAILED_RETRY_MS);
        return;
    }
    h->is_refreshed |= has_start;
    h->saved = b;
    if (has_doubts)
        note_doubts_written(h, b);
}
