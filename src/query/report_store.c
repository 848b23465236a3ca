/* SPDX-License-Identifier: MIT */
#include "query/report_store.h"

#include <stdio.h>

#include "db/query.h"
#include "inbox/inbox_limit.h"
#include "outbox/pressure_store.h"
#include "outbox/row.h"
#include "query/status_store.h"

/* ---- the file ---- */

static int read_inbox(struct db *db, struct postbag_database *out)
{
    int64_t *const to[] = {&out->inbox_due, &out->inbox_deferred,
        &out->inbox_done, &out->inbox_dead, &out->inbox_claimed,
        &out->inbox_expired};
    struct stmt s;
    int err = postbag__select(db, &s,
        "SELECT count(*) FILTER (WHERE state = 'due'),"
        " count(*) FILTER (WHERE state = 'deferred'),"
        " count(*) FILTER (WHERE state = 'done'),"
        " count(*) FILTER (WHERE state = 'dead'),"
        " count(*) FILTER (WHERE state = 'claimed'),"
        " count(*) FILTER (WHERE state = 'dead' AND error GLOB 'expired*')"
        " FROM inbox",
        NULL);

    return postbag__read_integers(&s, err, to, 6);
}

static int read_inbox_fill(struct db *db, struct postbag_database *out)
{
    struct inbox_fill fill = {0};
    int err = postbag__inbox_fill(db, &fill);

    out->inbox_bytes = fill.bytes;
    out->inbox_max_rows = fill.max_rows;
    out->inbox_max_bytes = fill.max_bytes;
    out->inbox_forgotten = fill.forgotten;
    return err;
}

int postbag__kept_replies_read(
    struct db *db, const struct moment *now, struct postbag_database *out)
{
    struct stmt s;
    int err;

    if (!postbag__has_kept_table(db))
        return POSTBAG_OK;
    err = postbag__select(db, &s,
        "SELECT (SELECT count(*) FROM inbox_reply), kept_ms, boot, mono_ms"
        " FROM inbox_reply ORDER BY n LIMIT 1",
        NULL);
    if (err == 1) {
        out->kept_replies = postbag__col_i64(&s, 0);
        out->kept_reply_age_ms = postbag__row_age_ms(&s, 1, now);
    }
    postbag__finalize(&s);
    return err < 0 ? err : POSTBAG_OK;
}

static int read_meta(struct db *db, const char *key, int64_t *out)
{
    int err = POSTBAG__FIND(
        db, out, "SELECT value FROM outbox_meta WHERE key = ?1", SQL_TEXT(key));

    return err < 0 ? err : POSTBAG_OK;
}

static int read_waiting(struct db *db, struct postbag_database *out)
{
    struct postbag_pressure fill = {.struct_size = sizeof(fill)};
    struct stmt s;
    int err = postbag__pressure_prepare(db, &s);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__pressure_read(&s, &fill);
    postbag__finalize(&s);
    out->waiting_rows = fill.rows;
    out->waiting_bytes = fill.bytes;
    out->rows_fill = fill.rows_fill;
    out->bytes_fill = fill.bytes_fill;
    return err;
}

/* Reads the name of the destination that has settled the least. */
static int read_slowest(struct db *db, const char *sql, char out[65])
{
    struct stmt s;
    int err = postbag__select(db, &s, sql, NULL);

    if (err == 1)
        (void)snprintf(out, 65, "%s", postbag__col_string(&s, 0));
    postbag__finalize(&s);
    return err == 1 ? POSTBAG_OK : err;
}

static int read_wal(struct db *db, struct postbag_database *out)
{
    enum { FRAME_HEADER = 24 };
    int64_t frames = 0;
    int err = postbag__wal_frames(db, &frames);

    out->is_wal = postbag__db_says_wal(db);
    out->wal_used_bytes = frames * (out->page_bytes + FRAME_HEADER);
    return err == POSTBAG_OK ? postbag__wal_bytes(db, &out->wal_bytes) : err;
}

#define SLOWEST_BY(column) \
    "SELECT dest FROM outbox_cursor GROUP BY dest ORDER BY sum(" column \
    "), dest LIMIT 1"

int postbag__database_read(struct db *db, struct postbag_database *out)
{
    int64_t pages = 0;
    int64_t free_pages = 0;
    int err = read_meta(db, "schema_version", &out->schema_version);

    if (err == POSTBAG_OK)
        err = read_meta(db, "max_payload", &out->max_payload);
    if (err == POSTBAG_OK)
        err = read_meta(db, "max_rows", &out->max_rows);
    if (err == POSTBAG_OK)
        err = read_meta(db, "max_bytes", &out->max_bytes);
    if (err == POSTBAG_OK)
        err = postbag__db_pragma(db, "main.page_size", &out->page_bytes);
    if (err == POSTBAG_OK)
        err = postbag__db_pragma(db, "main.page_count", &pages);
    if (err == POSTBAG_OK)
        err = postbag__db_pragma(db, "main.freelist_count", &free_pages);
    if (err == POSTBAG_OK)
        err = postbag__db_pragma(db, "main.auto_vacuum", &out->auto_vacuum);
    if (err == POSTBAG_OK)
        err = read_meta(db, "damage_found", &out->repairs);
    if (err == POSTBAG_OK)
        err = read_wal(db, out);
    if (err == POSTBAG_OK)
        err = read_inbox(db, out);
    if (err == POSTBAG_OK)
        err = read_inbox_fill(db, out);
    if (err == POSTBAG_OK)
        err = read_waiting(db, out);
    if (err == POSTBAG_OK)
        err = read_slowest(db, SLOWEST_BY("settled_rows"), out->rows_dest);
    if (err == POSTBAG_OK)
        err = read_slowest(db, SLOWEST_BY("settled_bytes"), out->bytes_dest);
    out->db_bytes = pages * out->page_bytes;
    out->free_bytes = free_pages * out->page_bytes;
    return err;
}

/* ---- statistics that scan rows ---- */

#define ACKED(lane) \
    "(SELECT acked FROM outbox_cursor WHERE dest = ?1 AND lane = " lane ")"

/* The literal "priority > 0" is needed here too. */
static const char lane_sql[] =
    "SELECT count(*),"
    " sum(length(CAST(topic AS BLOB)) + length(CAST(payload AS BLOB))),"
    " max(0, " ACKED(
        "0") " + 1 - (SELECT min(seq) FROM outbox)) FROM outbox"
             " WHERE priority = ?2 AND priority > 0 AND seq > " ACKED("?2");

/* Lane 0 gets the pending rows that are in no urgent lane. */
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

/* The oldest urgent row: the first pending one of a lane, or a held one. */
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
    int err = POSTBAG__SELECT(db, &s, urgent_sql, SQL_TEXT(dest));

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
