/* SPDX-License-Identifier: MIT */
/* See truncate_store.h. */
#include "outbox/truncate_store.h"

#include "base/error.h"
#include "db/query.h"

enum {
    MAX_LOG_BYTES = 8 * 1024 * 1024, /* read under the write lock */
    /* The rows after the newest running total always stay: up to 256. */
    MAX_KEPT_ROWS = 384,
    MAX_KEPT_BYTES = 128 * 1024,
    MIN_LOG_ROWS = 2 * MAX_KEPT_ROWS, /* a DELETE is as cheap below this */
    MIN_WAITING_ROWS = 128,
    STALL_MS = 60 * 1000
};

static int find_extent(struct db *db, struct truncation *t)
{
    struct stmt s;
    int found = postbag__select(db, &s,
        "SELECT (SELECT min(seq) FROM outbox), (SELECT max(seq) FROM outbox)",
        NULL);

    if (found == 1) {
        t->oldest = postbag__col_i64(&s, 0);
        t->newest = postbag__col_i64(&s, 1);
    }
    postbag__finalize(&s);
    return found == 1 ? POSTBAG_OK : found;
}

/* 1, 0 or an error.  The running totals count topics and payloads.  Only if
 * those fit is the rest estimated, from every 256th row. */
static int is_short(struct db *db, const struct truncation *t)
{
    return POSTBAG__FIND(db, NULL,
        "SELECT 1 FROM (SELECT ?1 - ?2 * 64"
        "  - (SELECT bytes FROM outbox_sum ORDER BY seq DESC LIMIT 1)"
        "  + (SELECT bytes FROM outbox_sum ORDER BY seq LIMIT 1) AS spare)"
        " WHERE iif(spare < 0, 0, spare >= 256 * (SELECT total(length(printf("
        "  '%s%s%s%s%s', headers, key, type, content_type, coalesce)))"
        "  FROM outbox WHERE seq IN"
        "  (SELECT seq FROM outbox_sum WHERE seq % 256 = 0)))",
        SQL_INT(MAX_LOG_BYTES), SQL_INT(t->newest - t->oldest));
}

/* "priority > 0" lets SQLite use the index of urgent rows. */
static int find_cut(struct db *db, const int64_t *limits, struct truncation *t)
{
    static const char bulk[] =
        "SELECT seq - 1 FROM outbox WHERE seq > ?1 AND priority = ?2"
        " ORDER BY seq LIMIT 1";
    static const char urgent[] =
        "SELECT seq - 1 FROM outbox WHERE seq > ?1 AND priority = ?2"
        " AND priority > 0 ORDER BY seq LIMIT 1";

    t->cut = t->newest - 1;
    for (int lane = 0; lane < POSTBAG__LANES; lane++) {
        int64_t cut = t->cut;
        int found = POSTBAG__FIND(db, &cut, lane == 0 ? bulk : urgent,
            SQL_INT(limits[lane]), SQL_INT(lane));

        if (found < 0)
            return found;
        if (cut < t->cut)
            t->cut = cut;
    }
    return POSTBAG_OK;
}

/* 1, 0 or an error.  A gap in the kept rows could be damage that the relay has
 * yet to find.  An application's DELETE trigger or foreign key must see exactly
 * the purged rows. */
static int can_truncate(struct db *db, const struct truncation *t)
{
    return POSTBAG__FIND(db, NULL,
        "SELECT 1 FROM (SELECT count(*) AS n, sum(length(topic)"
        "  + length(CAST(payload AS BLOB)) + ifnull(length(headers), 0))"
        "  AS bytes FROM outbox WHERE seq > ?1)"
        " WHERE n = ?2 AND bytes <= ?3"
        " AND NOT (SELECT * FROM pragma_foreign_keys) AND NOT EXISTS ("
        " SELECT 1 FROM sqlite_schema WHERE type = 'trigger'"
        " AND tbl_name LIKE 'outbox'"
        " AND name NOT IN ('outbox_newest', 'outbox_receipt_keep')"
        " AND sql LIKE '%DELETE%BEGIN%')",
        SQL_INT(t->cut), SQL_INT(t->newest - t->cut), SQL_INT(MAX_KEPT_BYTES));
}

static void plan_wait(
    struct truncation *t, const struct truncation *last, int64_t now_ms)
{
    int64_t backlog = t->newest - t->cut;
    int has_shrunk = last->least_backlog == 0 || backlog < last->least_backlog;

    t->least_backlog = has_shrunk ? backlog : last->least_backlog;
    t->shrunk_ms = has_shrunk ? now_ms : last->shrunk_ms;
    t->is_waiting = now_ms - t->shrunk_ms < STALL_MS;
}

int postbag__truncation_plan(struct db *db, struct truncation *t,
    const int64_t limits[POSTBAG__LANES], int64_t now_ms)
{
    const struct truncation last = *t;
    int err;

    *t = (struct truncation){.is_allowed = last.is_allowed};
    err = t->is_allowed ? find_extent(db, t) : POSTBAG_OK;
    if (err != POSTBAG_OK || t->newest - t->oldest < MIN_LOG_ROWS)
        return err;
    err = is_short(db, t);
    if (err != 1)
        return err;
    err = find_cut(db, limits, t);
    if (err != POSTBAG_OK || t->cut - t->oldest < MIN_WAITING_ROWS)
        return err;
    if (t->newest - t->cut <= MAX_KEPT_ROWS) {
        err = can_truncate(db, t);
        t->is_due = err == 1;
    } else if (limits[0] <= t->cut) { /* not for a stuck urgent row */
        plan_wait(t, &last, now_ms);
    }
    return err < 0 ? err : POSTBAG_OK;
}

static int put_back(struct db *db, struct db *reader, int64_t cut, int64_t rows)
{
    struct stmt from = {0};
    struct stmt insert = {0};
    int columns = 0;
    int found = 0;
    int err = postbag__prepare_insert(db, &insert, "outbox", &columns);

    if (err == POSTBAG_OK)
        found = POSTBAG__SELECT(
            reader, &from, "SELECT * FROM outbox WHERE seq > ?1", SQL_INT(cut));
    for (; found == 1 && err == POSTBAG_OK; found = postbag__row(&from)) {
        for (int i = 0; i < columns; i++)
            postbag__bind_column(&insert, i + 1, &from, i);
        err = postbag__run(&insert);
        rows--;
    }
    postbag__finalize(&insert);
    postbag__finalize(&from);
    if (err == POSTBAG_OK && found < 0)
        return postbag__pass(&db->fault, &reader->fault);
    if (err == POSTBAG_OK && rows != 0)
        return postbag__fail(&db->fault, POSTBAG_ESTATE,
            "two connections see different rows in the log");
    return err;
}

int postbag__truncate(struct db *db, struct db *reader,
    const struct truncation *t, int64_t *deleted_out)
{
    int64_t kept = t->newest - t->cut;
    int err = postbag__exec(db, "DELETE FROM outbox");

    *deleted_out = postbag__changes(db) - kept;
    return err == POSTBAG_OK ? put_back(db, reader, t->cut, kept) : err;
}
