/* SPDX-License-Identifier: MIT */
/* See stats_store.h.  Any thread, on its own connection. */
#include "query/stats_store.h"

#include "outbox/row.h"

#define ACKED(lane) \
    "(SELECT acked FROM outbox_cursor WHERE dest = ?1 AND lane = " lane ")"

/* "priority > 0" must stand there literally, or the index is not used. */
static const char lane_sql[] =
    "SELECT count(*),"
    " sum(length(CAST(topic AS BLOB)) + length(CAST(payload AS BLOB))),"
    " max(0, " ACKED(
        "0") " + 1 - (SELECT min(seq) FROM outbox)) FROM outbox"
             " WHERE priority = ?2 AND priority > 0 AND seq > " ACKED("?2");

/* Bulk is what is pending and not urgent. */
static int read_lane(
    struct stmt *s, const char *dest, int lane, struct postbag_backlog *out)
{
    int err;

    postbag__bind_text(s, 1, dest);
    postbag__bind_i64(s, 2, lane);
    err = postbag__only_row(s);
    if (err != POSTBAG_OK)
        return err;
    out->rows[lane] = postbag__col_i64(s, 0);
    out->bytes[lane] = postbag__col_i64(s, 1);
    out->purge_lag = postbag__col_i64(s, 2);
    out->rows[0] -= out->rows[lane];
    out->bytes[0] -= out->bytes[lane];
    postbag__reset(s);
    return POSTBAG_OK;
}

int postbag__backlog_read(struct db *db, const char *dest,
    const struct postbag_status *status, struct postbag_backlog *out)
{
    struct stmt s;
    int err = postbag__prepare(db, &s, lane_sql);

    out->rows[0] = status->pending;
    out->bytes[0] = status->pending_bytes;
    for (int lane = 1; lane < POSTBAG_LANES && err == POSTBAG_OK; lane++)
        err = read_lane(&s, dest, lane, out);
    postbag__finalize(&s);
    return err;
}

/* The first of the log in each urgent lane, and the first held one. */
static const char urgent_sql[] =
    "SELECT created_ms, boot, mono_ms, seq FROM outbox WHERE seq IN (SELECT"
    "  (SELECT min(seq) FROM outbox o WHERE priority = c.lane AND priority > 0"
    "   AND seq > c.acked AND ifnull(o.dest = ?1, 1))"
    "  FROM outbox_cursor c WHERE c.dest = ?1 AND lane > 0)"
    " UNION ALL SELECT created_ms, boot, mono_ms, seq FROM outbox_held"
    "  WHERE dest = ?1 AND priority > 0 AND state <> 'dead' AND NOT replay"
    " ORDER BY seq LIMIT 1";

int postbag__urgent_age_read(
    struct db *db, const char *dest, const struct moment *now, int64_t *out)
{
    struct stmt s;
    int err = postbag__prepare(db, &s, urgent_sql);

    if (err != POSTBAG_OK)
        return err;
    postbag__bind_text(&s, 1, dest);
    err = postbag__row(&s);
    *out = err == 1 ? postbag__row_age_ms(&s, 0, now) : 0;
    postbag__finalize(&s);
    return err < 0 ? err : POSTBAG_OK;
}

static const char consumers_sql[] =
    "SELECT c.*, received_ms, boot, mono_ms FROM (SELECT consumer,"
    "  sum(state = 'due'), sum(state = 'deferred'), sum(state = 'done'),"
    "  sum(state = 'dead'), sum(state = 'claimed'),"
    "  min(arrival) FILTER (WHERE state = 'due') AS oldest"
    "  FROM inbox GROUP BY consumer) c"
    " LEFT JOIN inbox ON arrival = oldest ORDER BY 1";

static struct postbag_consumer consumer_of(
    struct stmt *s, const struct moment *now)
{
    struct postbag_consumer c = {
        .name = postbag__col_string(s, 0),
        .due = postbag__col_i64(s, 1),
        .deferred = postbag__col_i64(s, 2),
        .done = postbag__col_i64(s, 3),
        .dead = postbag__col_i64(s, 4),
        .claimed = postbag__col_i64(s, 5),
    };

    if (c.due > 0)
        c.oldest_due_age_ms = postbag__row_age_ms(s, 7, now);
    return c;
}

int postbag__consumers_read(struct db *db, const struct moment *now,
    int (*each)(void *ctx, const struct postbag_consumer *consumer), void *ctx)
{
    struct stmt s;
    int err = postbag__prepare(db, &s, consumers_sql);

    while (err == POSTBAG_OK && (err = postbag__row(&s)) == 1) {
        const struct postbag_consumer c = consumer_of(&s, now);

        err = each(ctx, &c);
    }
    postbag__finalize(&s);
    return err;
}
