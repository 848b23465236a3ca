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

struct extent {
    int64_t oldest, newest;
    int64_t cut; /* every row up to here may be purged */
};

/* 1 if the log's size suits a truncation, 0, or an error.  The running totals
 * count topics and payloads; the rest of a row is estimated. */
static int find_extent(struct db *db, struct extent *log)
{
    struct stmt s;
    int found = POSTBAG__SELECT(db, &s,
        "SELECT lo, seq FROM (SELECT min(seq) AS lo FROM outbox), outbox"
        " WHERE seq = (SELECT max(seq) FROM outbox) AND seq - lo >= ?1"
        " AND (SELECT bytes FROM outbox_sum ORDER BY seq DESC LIMIT 1)"
        "  - (SELECT bytes FROM outbox_sum ORDER BY seq LIMIT 1)"
        "  + (seq - lo) * (64 + ifnull(length(headers), 0)) <= ?2",
        SQL_INT(MIN_LOG_ROWS), SQL_INT(MAX_LOG_BYTES));

    if (found == 1) {
        log->oldest = postbag__col_i64(&s, 0);
        log->newest = postbag__col_i64(&s, 1);
    }
    postbag__finalize(&s);
    return found;
}

/* "priority > 0" lets SQLite use the index of urgent rows. */
static int find_cut(struct db *db, const int64_t *limits, struct extent *log)
{
    static const char bulk[] =
        "SELECT seq - 1 FROM outbox WHERE seq > ?1 AND priority = ?2"
        " ORDER BY seq LIMIT 1";
    static const char urgent[] =
        "SELECT seq - 1 FROM outbox WHERE seq > ?1 AND priority = ?2"
        " AND priority > 0 ORDER BY seq LIMIT 1";

    log->cut = log->newest - 1;
    for (int lane = 0; lane < POSTBAG__LANES; lane++) {
        int64_t cut = log->cut;
        int found = POSTBAG__FIND(db, &cut, lane == 0 ? bulk : urgent,
            SQL_INT(limits[lane]), SQL_INT(lane));

        if (found < 0)
            return found;
        if (cut < log->cut)
            log->cut = cut;
    }
    return POSTBAG_OK;
}

/* 1, 0 or an error.  A gap in the kept rows could be damage that the relay has
 * yet to find, and an application's DELETE trigger must see each row. */
static int can_truncate(struct db *db, const struct extent *log)
{
    return POSTBAG__FIND(db, NULL,
        "SELECT 1 FROM (SELECT count(*) AS n, sum(length(topic)"
        "  + length(CAST(payload AS BLOB)) + ifnull(length(headers), 0))"
        "  AS bytes FROM outbox WHERE seq > ?1)"
        " WHERE n = ?2 AND bytes <= ?3 AND NOT EXISTS ("
        " SELECT 1 FROM sqlite_schema WHERE type = 'trigger'"
        " AND tbl_name LIKE 'outbox'"
        " AND name NOT IN ('outbox_newest', 'outbox_receipt_keep')"
        " AND sql LIKE '%DELETE%BEGIN%')",
        SQL_INT(log->cut), SQL_INT(log->newest - log->cut),
        SQL_INT(MAX_KEPT_BYTES));
}

static int put_back(struct db *db, struct db *reader, int64_t cut)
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
    }
    postbag__finalize(&insert);
    postbag__finalize(&from);
    if (err == POSTBAG_OK && found < 0)
        return postbag__pass(&db->fault, &reader->fault);
    return err;
}

static int truncate_log(
    struct db *db, struct truncation *t, const struct extent *log)
{
    int err = postbag__exec(db, "DELETE FROM outbox");

    t->deleted = postbag__changes(db) - (log->newest - log->cut);
    return err == POSTBAG_OK ? put_back(db, t->reader, log->cut) : err;
}

int postbag__truncation_step(struct db *db, struct truncation *t,
    const int64_t limits[POSTBAG__LANES], int64_t now_ms)
{
    const struct truncation last = *t;
    struct extent log = {0};
    int64_t backlog;
    int err = t->reader == NULL ? 0 : find_extent(db, &log);

    *t = (struct truncation){.reader = last.reader};
    if (err != 1)
        return err;
    err = find_cut(db, limits, &log);
    if (err != POSTBAG_OK || log.cut - log.oldest < MIN_WAITING_ROWS)
        return err;
    backlog = log.newest - log.cut;
    if (backlog > MAX_KEPT_ROWS) {
        int has_shrunk =
            last.least_backlog == 0 || backlog < last.least_backlog;

        t->least_backlog = has_shrunk ? backlog : last.least_backlog;
        t->shrunk_ms = has_shrunk ? now_ms : last.shrunk_ms;
        /* bulk rows have passed the cut if an urgent row is stuck there */
        t->is_waiting =
            now_ms - t->shrunk_ms < STALL_MS && limits[0] <= log.cut;
        return POSTBAG_OK;
    }
    err = can_truncate(db, &log);
    if (err != 1)
        return err;
    t->is_due = !last.is_due;
    return last.is_due ? truncate_log(db, t, &log) : POSTBAG_OK;
}
