/* SPDX-License-Identifier: MIT */
/* See doubt_store.h. */
#include "sender/doubt_store.h"

#include <assert.h>
#include <string.h>

#include "base/lesser.h"
#include "schema/added_tables.h"
#include "schema/on_demand_sql.h"

_Static_assert(CLOCK_TRUSTED == 0 && CLOCK_DOUBTED == 2, "they are stored");

/* ---- ranges ---- */

void postbag__doubts_add(struct doubted_ranges *d, int64_t after, int64_t upto)
{
    struct seq_range all[DOUBTED_RANGES + 1];
    int count = 0;
    int i = 0;

    if (upto <= after)
        return;
    while (i < d->count && d->list[i].upto < after)
        all[count++] = d->list[i++];
    for (; i < d->count && d->list[i].after <= upto; i++) {
        after = lesser(after, d->list[i].after);
        upto = greater(upto, d->list[i].upto);
    }
    all[count++] = (struct seq_range){after, upto};
    while (i < d->count)
        all[count++] = d->list[i++];
    int excess = count > DOUBTED_RANGES;

    all[excess].after = all[0].after;
    d->count = count - excess;
    memcpy(d->list, all + excess, (size_t)d->count * sizeof(*all));
}

int postbag__doubts_have(const struct doubted_ranges *d, int64_t seq)
{
    for (int i = 0; i < d->count; i++)
        if (seq > d->list[i].after && seq <= d->list[i].upto)
            return 1;
    return 0;
}

/* ---- the table ---- */

enum { AFTER, UPTO, FROM_MS, TO_MS, START_MS, STATE, IS_OF_THIS_BOOT };

static void read_row(struct stmt *s, int64_t newest, struct stored_doubts *out)
{
    const struct clock_span span = {.after = postbag__col_i64(s, AFTER),
        .upto = postbag__col_i64(s, UPTO),
        .from_ms = postbag__col_i64(s, FROM_MS),
        .to_ms = postbag__col_i64(s, TO_MS),
        .start_ms = postbag__col_i64(s, START_MS),
        .state = (enum clock_state)postbag__col_i64(s, STATE)};

    out->is_open |= span.state == CLOCK_DOUBTED && span.upto == INT64_MAX;
    if (postbag__col_i64(s, IS_OF_THIS_BOOT) != 0 && out->count < CLOCK_SPANS)
        out->spans[out->count++] = span;
    else if (span.state == CLOCK_DOUBTED)
        postbag__doubts_add(
            &out->ranges, span.after, lesser(span.upto, newest));
}

void postbag__doubts_read(
    const struct sender_context *ctx, int64_t newest, struct stored_doubts *out)
{
    struct stmt s;

    memset(out, 0, sizeof(*out));
    if (!postbag__has_column(ctx->db, "outbox_doubt", "start_ms"))
        return;
    int found = SQL_SELECT(ctx->db, &s,
        "SELECT after_seq, ifnull(upto_seq, ?3), from_ms, ifnull(to_ms, ?3),"
        " start_ms, state, boot = ?2 AND from_ms BETWEEN 0 AND ?4"
        " AND abs(start_ms + 0.0) < 1 << 50"
        " AND ifnull(upto_seq, after_seq) <= ?5"
        " FROM main.outbox_doubt WHERE dest = ?1 AND state BETWEEN 0 AND 2"
        " ORDER BY n",
        SQL_TEXT(ctx->dest.name), SQL_BLOB(ctx->boot, BOOT_MARK),
        SQL_INT(INT64_MAX), SQL_INT(sender_now_us(ctx) / 1000),
        SQL_INT(newest));

    for (; found == 1; found = postbag__row(&s))
        read_row(&s, newest, out);
    postbag__finish(&s);
}

static int write_row(const struct sender_context *ctx, int n,
    const struct clock_span *span, int has_times)
{
    int has_end = span->upto != INT64_MAX;

    return SQL_RUN(ctx->db,
        "INSERT INTO main.outbox_doubt VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8,"
        " ?9)",
        SQL_TEXT(ctx->dest.name), SQL_INT(n), SQL_INT(span->after),
        SQL_INT_IF(has_end, span->upto), SQL_INT(span->state),
        SQL_BLOB_IF(has_times, ctx->boot, BOOT_MARK),
        SQL_INT_IF(has_times, span->from_ms),
        SQL_INT_IF(has_times && has_end, span->to_ms),
        SQL_INT_IF(has_times, span->start_ms));
}

/* The relay's start may have left the table out. */
static int add_table(const struct sender_context *ctx)
{
    int64_t version = 0;
    int err = postbag__runs_version(ctx->db, &version);

    if (err == POSTBAG_OK)
        err = postbag__exec(ctx->db, CREATE_OUTBOX_DOUBT);
    return err == POSTBAG_OK ? postbag__runs_keep(ctx->db, ctx->port, version)
                             : err;
}

int postbag__doubts_write(const struct sender_context *ctx,
    const struct clock_span *spans, int count,
    const struct doubted_ranges *ranges)
{
    assert(postbag__in_transaction(ctx->db));
    int err = add_table(ctx);

    if (err == POSTBAG_OK)
        err = SQL_RUN(ctx->db, "DELETE FROM main.outbox_doubt WHERE dest = ?1",
            SQL_TEXT(ctx->dest.name));
    for (int i = 0; i < count && err == POSTBAG_OK; i++)
        err = write_row(ctx, i, &spans[i], 1);
    for (int i = 0; i < ranges->count && err == POSTBAG_OK; i++) {
        const struct clock_span span = {.after = ranges->list[i].after,
            .upto = ranges->list[i].upto,
            .state = CLOCK_DOUBTED};

        err = write_row(ctx, count + i, &span, 0);
    }
    return err;
}

/* ---- the outbox ---- */

/* The condition is that of is_unchecked in outbox/row.c.  Storing a doubt costs less than
 * reading many rows. */
int postbag__doubts_concern(struct db *db, int64_t after, int64_t upto)
{
    enum { MOST_ROWS = 1000 };

    if (upto <= after || upto - after > MOST_ROWS)
        return upto > after;
    return SQL_FIND(db,
               "SELECT 1 FROM main.outbox WHERE seq > ?1 AND seq <= ?2"
               " AND (boot IS NULL OR length(boot) > ?3"
               " AND substr(boot, -1) <> x'00')",
               SQL_INT(after), SQL_INT(upto),
               SQL_INT(UNSYNCED_BOOT_BYTES)) != 0;
}

int64_t postbag__doubts_find_boot(const struct sender_context *ctx,
    const struct clock_span *first, int64_t lowest)
{
    int64_t seq = 0;
    int found = SQL_FIND(ctx->db,
        "SELECT seq FROM main.outbox WHERE seq > ?1 AND seq <= ?2"
        " AND iif(boot IS NULL, created_ms NOT BETWEEN ?4 AND ?4 + ?5,"
        " substr(boot, 1, length(?3)) <> ?3) ORDER BY seq DESC",
        SQL_INT(lowest), SQL_INT(first->after), SQL_BLOB(ctx->boot, BOOT_MARK),
        SQL_INT(first->start_ms), SQL_INT(first->from_ms + CLOCK_TOLERANCE_MS),
        SQL_TO(&seq));

    return found == 1 ? seq : lowest;
}

int64_t postbag__doubts_find_end(
    struct db *db, const struct clock_span *old, const struct clock_span *first)
{
    int64_t seq = 0;

    if (first->state != CLOCK_TRUSTED)
        return first->after;
    int found = SQL_FIND(db,
        "SELECT seq FROM main.outbox WHERE seq > ?1 AND seq <= ?2"
        " AND (created_ms BETWEEN ?3 AND ?3 + ?5"
        " OR created_ms NOT BETWEEN ?4 AND ?4 + ?5) ORDER BY seq DESC",
        SQL_INT(old->after), SQL_INT(first->after), SQL_INT(old->start_ms),
        SQL_INT(first->start_ms), SQL_INT(first->from_ms + CLOCK_TOLERANCE_MS),
        SQL_TO(&seq));

    if (found < 0)
        return first->after;
    return found == 1 ? seq : old->after;
}
