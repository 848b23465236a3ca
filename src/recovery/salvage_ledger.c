/* SPDX-License-Identifier: MIT */
/*
 * Makes Postbag's salvaged tables consistent with each other.
 *
 * The ledger's counters are recomputed from the salvaged rows.  Each destination's
 * settled rows are counted in this order:
 * - Rows in outbox_held count as held.
 * - Rows that are listed in the new outbox_lost count as dropped.
 * - Other rows count as delivered, up to the old database's delivered count.
 * - The rest count as passed, even if they were in fact dropped.
 *
 * A lost cursor restarts at the destination's first row.  Messages may then be
 * sent again, with the same ids.
 */
#include "recovery/salvage_ledger.h"

#include <stdio.h>
#include <string.h>

#include "db/db.h"
#include "db/db_json5.h"
#include "outbox/dest_store.h"
#include "outbox/lost_store.h"
#include "outbox/row.h"
#include "recovery/verify_values.h"
#include "schema/fragments.h"
#include "schema/recreated_sql.h"

#define PUT POSTBAG__LAST_SEQ
#define BYTES(t) \
    "length(CAST(" t ".topic AS BLOB)) + length(CAST(" t ".payload AS BLOB))"
#define HELD_BYTES(when) \
    "(SELECT ifnull(sum(" BYTES("t") "), 0) FROM outbox_held t WHERE " when ")"
#define OF_LANE "t.dest = outbox_cursor.dest AND t.priority = lane"
#define OTHER_MESSAGE \
    "o.id <> h.id OR o.priority <> h.priority OR o.key IS NOT h.key" \
    " OR ifnull(o.dest <> h.dest, 0)"
#define OLDER_LIVE \
    "EXISTS (SELECT 1 FROM outbox_held e WHERE e.dest = outbox_held.dest" \
    " AND e.key = outbox_held.key AND e.priority = outbox_held.priority" \
    " AND e.seq < outbox_held.seq AND e.state <> 'dead')"
/* Two subqueries that compute a total over all lanes of one destination.  They are
 * used in an UPDATE of outbox_cursor.
 * - ABOVE(what) sums `what` over the pending rows, which are above the cursors.
 * - HELD(which) counts the held rows that meet the condition `which`. */
#define ABOVE(what) \
    "ifnull((SELECT sum(" what ") FROM outbox_cursor c JOIN outbox o" \
    " ON o.priority = c.lane AND o.seq > c.acked" \
    " WHERE c.dest = outbox_cursor.dest), 0)"
#define HELD(which) \
    "(SELECT count(*) FROM outbox_held t JOIN outbox_cursor c" \
    " ON c.dest = t.dest AND c.lane = t.priority" \
    " WHERE t.dest = outbox_cursor.dest AND " which ")"

/* ---- destinations and their cursors ---- */

/* If outbox_dest has lost rows, destinations are recovered from the names in
 * other tables. */
static const char *const unlisted_dests[] = {
    "INSERT OR IGNORE INTO outbox_dest(name) SELECT dest FROM outbox_cursor",
    "INSERT OR IGNORE INTO outbox_dest(name) SELECT dest FROM outbox_held",
};

static const char *const cursors[] = {
    "DELETE FROM outbox_dest WHERE name GLOB '*[^-A-Za-z0-9_.]*'"
    " OR length(name) NOT BETWEEN 1 AND 64",
    "INSERT INTO outbox_dest(name) SELECT 'main'"
    " WHERE NOT EXISTS (SELECT 1 FROM outbox_dest)",
    /* If the log has lost its newest rows, restore those that have a copy in
     * outbox_held. */
    "INSERT OR IGNORE INTO outbox(seq, dest, " ROW_COLUMNS ")"
    " SELECT seq, dest, " ROW_COLUMNS " FROM outbox_held WHERE seq > " PUT,
    "UPDATE outbox_dest SET epoch = max(epoch, 0) + 1, owner = NULL,"
    " boot = NULL, lease_until = NULL, profile = NULL, archived = 0,"
    " paused = (paused = 1),"
    " first_seq = max(1, min(first_seq, 1 + " PUT "))",
    "CREATE TEMP TABLE lanes AS SELECT d.name, l.column1 AS lane,"
    "  max(d.first_seq - 1, min(ifnull(c.acked, 0), " PUT ")) AS acked,"
    "  min(ifnull(c.sent_hi, 0), 2000 + " PUT ") AS sent_hi,"
    "  max(ifnull(c.held_rows, 0), 0) + max(ifnull(c.dead_rows, 0), 0) AS held,"
    "  max(ifnull(c.delivered, 0), 0) AS delivered"
    "  FROM outbox_dest d JOIN (VALUES (0), (1), (2), (3)) l"
    "  LEFT JOIN outbox_cursor c ON c.dest = d.name AND c.lane = l.column1",
    "DELETE FROM outbox_cursor",
    "INSERT INTO outbox_cursor(dest, lane, acked, sent_hi)"
    " SELECT name, lane, acked, max(acked, sent_hi) FROM temp.lanes",
};

/* ---- held rows and settled log rows ---- */

static const char *const rows[] = {
    "DELETE FROM outbox_held WHERE dest NOT IN (SELECT name FROM outbox_dest)"
    " OR seq > " PUT,
    /* Delete the rows that all destinations have settled, even if they are not
     * archived yet. */
    "DELETE FROM outbox WHERE seq < " PUT
    " AND NOT EXISTS (SELECT 1 FROM outbox_cursor c WHERE c.lane = priority"
    "  AND c.acked < seq AND (outbox.dest IS NULL OR outbox.dest = c.dest))",
    "DELETE FROM outbox WHERE seq < " PUT
    " AND EXISTS (SELECT 1 FROM outbox_held h, outbox o"
    "  WHERE o.seq = outbox.seq AND h.seq = o.seq AND (" OTHER_MESSAGE "))",
    "DELETE FROM outbox_held AS h WHERE EXISTS (SELECT 1 FROM outbox o"
    " WHERE o.seq = h.seq AND (" OTHER_MESSAGE "))",
    "INSERT OR IGNORE INTO outbox(seq, dest, " ROW_COLUMNS ")"
    " SELECT seq, iif((SELECT count(*) FROM outbox_held o"
    "  WHERE o.seq = h.seq) > 1, NULL, dest), " ROW_COLUMNS
    " FROM outbox_held h WHERE seq > (SELECT acked FROM outbox_cursor c"
    "  WHERE c.dest = h.dest AND c.lane = h.priority)",
    "UPDATE outbox_held SET attempts = max(attempts, 0), due_boot = NULL,"
    " due_ms = NULL, error = substr(error, 1, 50), revived = NULL,"
    " deaths = max(deaths, 0), replay = replay <> 0,"
    " dead_ms = iif(state = 'dead', ifnull(dead_ms, created_ms), NULL)",
    "UPDATE outbox_held AS h SET replay = 0 WHERE seq > (SELECT acked"
    " FROM outbox_cursor c WHERE c.dest = h.dest AND c.lane = h.priority)",
    "UPDATE outbox_held SET state = iif(" OLDER_LIVE ", 'behind', 'retry')"
    " WHERE state <> 'dead'",
};

/* ---- the counters ---- */

/* clang-format off */
static const char *const counters[] = {
    "INSERT INTO outbox_sum"
    " SELECT " PUT ", ifnull(sum(" BYTES("o") "), 0) FROM outbox o",

    "UPDATE outbox_cursor SET"
    " sent_hi = max(sent_hi, ifnull((SELECT max(t.seq) FROM outbox_held t"
    "  WHERE " OF_LANE "), 0)),"
    " held_rows = (SELECT count(*) FROM outbox_held t WHERE " OF_LANE
    "  AND t.state <> 'dead'),"
    " held_bytes = " HELD_BYTES(OF_LANE " AND t.state <> 'dead'") ","
    " dead_rows = (SELECT count(*) FROM outbox_held t WHERE " OF_LANE
    "  AND t.state = 'dead'),"
    " dead_bytes = " HELD_BYTES(OF_LANE " AND t.state = 'dead'"),

    /* The cursor of lane 0 gets the counters of the whole destination. */
    "UPDATE outbox_cursor SET"
    " settled_rows = " PUT " - " ABOVE("1") ","
    " settled_bytes = (SELECT bytes FROM outbox_sum) - " ABOVE(BYTES("o")) ","
    " replayed = " HELD("t.replay <> 0") ","
    " passed = " PUT " - " ABOVE("1")
    " - " HELD("t.seq <= c.acked AND t.replay = 0")
    " WHERE lane = 0",
};
/* clang-format on */

/* ---- the inbox ---- */

static const char *const inbox[] = {
    "DELETE FROM inbox WHERE arrival < 1 OR typeof(id) NOT IN ('text', 'blob')"
    " OR attempts < 0 OR seen < 1",
    "UPDATE inbox SET processed_ms = NULL"
    " WHERE state IN ('due', 'deferred', 'claimed')"
    "  AND processed_ms IS NOT NULL",
    "UPDATE inbox SET processed_ms = received_ms"
    " WHERE state = 'done' AND processed_ms IS NULL",
    "DELETE FROM " VERIFY_STRAY_INBOX_KEYS,
    "DELETE FROM inbox_sum WHERE min(max_rows, max_bytes, forgotten) < 0",
    "INSERT OR IGNORE INTO inbox_sum(only) VALUES (1)",
    "UPDATE inbox_sum SET (open_rows, open_bytes, done_rows) = (SELECT"
    " count(*) FILTER (WHERE state NOT IN ('done', 'dead')),"
    " ifnull(sum(ifnull(length(CAST(payload AS BLOB)), 0)"
    "  + ifnull(length(CAST(headers AS BLOB)), 0))"
    "  FILTER (WHERE state NOT IN ('done', 'dead')), 0),"
    " count(*) FILTER (WHERE state = 'done') FROM inbox)",
};

/* ---- invalid rows ---- */

static int delete_wrong(struct salvage *s, const char *table, const char *when)
{
    char sql[4096];
    int err;

    (void)snprintf(sql, sizeof(sql),
        "INSERT INTO temp.gone SELECT seq, seq FROM %s WHERE %s", table, when);
    err = strcmp(table, "outbox") == 0 ? postbag__exec(s->to, sql) : POSTBAG_OK;
    (void)snprintf(sql, sizeof(sql), "DELETE FROM %s WHERE %s", table, when);
    if (err == POSTBAG_OK)
        err = postbag__exec(s->to, sql);
    if (err != POSTBAG_OK || postbag__changes(s->to) == 0)
        return err;
    s->out->damaged += postbag__changes(s->to);
    if (strcmp(table, "outbox") == 0)
        s->log_is_whole = 0;
    else
        s->held_is_whole = 0;
    return POSTBAG_OK;
}

/* Deletes the rows of `table` that are not valid messages.  Rows whose headers
 * are not JSON go first, because the other checks would raise an error on
 * them. */
static int delete_all_wrong(struct salvage *s, const char *table)
{
    char when[VERIFY_NO_MESSAGE];
    int err = postbag__json5_register(s->to);

    if (err == POSTBAG_OK)
        err = delete_wrong(s, table,
            "headers NOT NULL AND NOT json_valid(postbag_json(headers))");
    postbag__verify_no_message(when);
    return err == POSTBAG_OK ? delete_wrong(s, table, when) : err;
}

int postbag__salvage_ledger(struct salvage *s)
{
    int err = delete_all_wrong(s, "outbox");

    if (err == POSTBAG_OK)
        err = delete_all_wrong(s, "outbox_held");
    if (err == POSTBAG_OK && !s->dests_are_whole)
        err = POSTBAG__EXEC_ALL(s->to, unlisted_dests);
    if (err == POSTBAG_OK)
        err = POSTBAG__EXEC_ALL(s->to, cursors);
    if (err == POSTBAG_OK)
        err = POSTBAG__EXEC_ALL(s->to, rows);
    if (err == POSTBAG_OK)
        err = POSTBAG__EXEC_ALL(s->to, counters);
    return err == POSTBAG_OK ? POSTBAG__EXEC_ALL(s->to, inbox) : err;
}

/* ---- recording losses ---- */

/* Reads the ranges that the damaged database had already recorded as dropped. */
static int read_known(struct salvage *s)
{
    struct stmt old;
    int found;
    int err =
        postbag__exec(s->to, "CREATE TEMP TABLE known(lo INTEGER, hi INTEGER)");

    if (err != POSTBAG_OK)
        return err;
    found = SQL_SELECT(
        s->from, &old, "SELECT lo, hi FROM main.outbox_lost WHERE lo <= hi");
    for (; found == 1; found = postbag__row(&old)) {
        err = SQL_RUN(s->to, "INSERT INTO temp.known VALUES (?1, ?2)",
            SQL_COLUMNS(&old, 0, 2));
        if (err != POSTBAG_OK)
            break;
    }
    postbag__finish(&old);
    return err;
}

/* Adds the seq ranges of lost log rows to temp.gone.  Seqs are consecutive, so a
 * gap in the log is a loss, unless the old database had recorded those seqs as
 * dropped.
 *
 * Old rows may also be missing because they were settled and purged.  So the query
 * computes a seq, `floor`, from the cursors, and ignores the gaps up to that seq.
 * If a cursor was lost, `floor` is at least the log's first stored seq. */
static int find_gaps(struct salvage *s)
{
    int err = read_known(s);

    if (err != POSTBAG_OK)
        return err;
    return SQL_RUN(s->to,
        "WITH floor(at) AS (SELECT max((SELECT min(n) FROM"
        "  (SELECT max(acked) AS n FROM outbox_cursor GROUP BY dest)),"
        "  iif(?1, 0, ifnull((SELECT min(seq) FROM outbox), 0)))),"
        " there(lo, hi) AS ("
        "  SELECT seq, seq FROM outbox UNION ALL SELECT lo, hi FROM temp.known"
        "  UNION ALL SELECT at, at FROM floor)"
        " INSERT INTO temp.gone SELECT below + 1, lo - 1 FROM (SELECT lo,"
        "  max(hi) OVER (ORDER BY lo, hi ROWS BETWEEN UNBOUNDED PRECEDING"
        "   AND 1 PRECEDING) AS below FROM there), floor"
        " WHERE below >= at AND below < lo - 1",
        SQL_INT(s->cursors_are_whole));
}

/* Merges the overlapping ranges of lost seqs, since several checks may report
 * the same row as lost. */
static const char merge[] =
    "CREATE TEMP TABLE merged AS SELECT min(lo) AS lo, max(hi) AS hi"
    " FROM (SELECT lo, hi, sum(first) OVER (ORDER BY lo, hi"
    "  ROWS UNBOUNDED PRECEDING) AS island FROM (SELECT lo, hi,"
    "   ifnull(lo - 1 > max(hi) OVER (ORDER BY lo, hi ROWS BETWEEN"
    "    UNBOUNDED PRECEDING AND 1 PRECEDING), 1) AS first FROM temp.gone))"
    " GROUP BY island";

static int count_lost(struct db *to, const char *dest, const struct lost *lost)
{
    return SQL_RUN(to,
        "UPDATE outbox_cursor SET dropped = dropped + ?2, passed = passed - ?2"
        " WHERE dest = ?1 AND lane = 0",
        SQL_TEXT(dest), SQL_INT(lost->n));
}

/*
 * Records each result row (lo, hi, n, is_replay) of the query `x` in outbox_lost,
 * with the reason "damaged".  Then finishes `x`.  Pass as `err` the result of the
 * SQL_SELECT that started `x`.
 */
static int note_each(
    struct salvage *s, const struct dest *d, struct stmt *x, int err)
{
    for (; err == 1; err = postbag__row(x)) {
        const struct lost lost = {.lo = postbag__col_i64(x, 0),
            .hi = postbag__col_i64(x, 1),
            .n = postbag__col_i64(x, 2),
            .is_replay = postbag__col_i64(x, 3) != 0};

        if (lost.n <= 0)
            continue;
        err = count_lost(s->to, d->name, &lost);
        if (err == POSTBAG_OK)
            err = postbag__lost_note(d, &lost, "damaged", s->now_ms);
        if (err != POSTBAG_OK)
            break;
    }
    postbag__finish(x);
    return err;
}

/*
 * Records a destination's lost log rows in outbox_lost.  Only seqs above the
 * destination's lowest cursor count, because all others are already settled.  A row
 * that is still in the log or in outbox_held is not lost.
 */
static int note_lost_log_rows(struct salvage *s, const struct dest *d)
{
    struct stmt x;
    int found = SQL_SELECT(s->to, &x,
        "SELECT lo, hi, hi - lo + 1"
        "  - (SELECT count(*) FROM outbox o WHERE o.seq BETWEEN lo AND hi)"
        "  - (SELECT count(*) FROM outbox_held h WHERE h.dest = ?1"
        "   AND h.seq BETWEEN lo AND hi"
        "   AND NOT EXISTS (SELECT 1 FROM outbox o WHERE o.seq = h.seq)), 0"
        " FROM (SELECT max(g.lo, 1 + (SELECT min(acked) FROM outbox_cursor"
        "   WHERE dest = ?1)) AS lo, min(g.hi, " PUT ") AS hi"
        "  FROM temp.merged g) WHERE lo <= hi ORDER BY lo",
        SQL_TEXT(d->name));

    return note_each(s, d, &x, found);
}

/*
 * Records the held and dead rows that were lost.  The old cursors show how many
 * such rows there were, but not their seqs.  So the loss goes into a "summary",
 * which is an entry of outbox_lost that only counts rows.
 */
static int note_lost_held_rows(struct salvage *s, const struct dest *d)
{
    struct stmt x;
    int found = SQL_SELECT(s->to, &x,
        "SELECT 1, (SELECT max(acked) FROM outbox_cursor WHERE dest = ?1),"
        " min((SELECT sum(held) FROM temp.lanes WHERE name = ?1)"
        "  - (SELECT count(*) FROM outbox_held WHERE dest = ?1),"
        "  (SELECT passed FROM outbox_cursor WHERE dest = ?1 AND lane = 0)), 1",
        SQL_TEXT(d->name));

    return note_each(s, d, &x, found);
}

/* Carries one entry of the old outbox_lost over to the new database.  The current
 * row of `old` holds the entry's lo, hi, n, reason and at_ms.
 *
 * A dropped row can remain in the log.  Without an entry, `postbag ls` would show
 * such a row as published.  Rows that have left the log need no entry, so the
 * range is narrowed to the rows that remain. */
static int keep_drop(struct salvage *s, const struct dest *d, struct stmt *old)
{
    const char *reason = postbag__col_string(old, 3);
    struct lost lost = {0};
    int is_cover = postbag__col_i64(old, 2) <=
                   postbag__col_i64(old, 1) - postbag__col_i64(old, 0);
    int err = SQL_GET(s->to,
        "SELECT min(o.seq), max(o.seq), min(count(*), ?4, (SELECT passed"
        " FROM outbox_cursor WHERE dest = ?1 AND lane = "
        "0))" POSTBAG__LOST_FROM_PUBLISHED " AND o.seq BETWEEN ?2 AND ?3",
        SQL_TEXT(d->name), SQL_INT(postbag__col_i64(old, 0)),
        SQL_INT(postbag__col_i64(old, 1)), SQL_INT(postbag__col_i64(old, 2)),
        SQL_TO(&lost.lo), SQL_TO(&lost.hi), SQL_TO(&lost.n));

    if (err != POSTBAG_OK || lost.n <= 0)
        return err;
    if (is_cover && lost.n > 1 && lost.n > lost.hi - lost.lo)
        lost.n--;
    err = count_lost(s->to, d->name, &lost);
    if (err != POSTBAG_OK)
        return err;
    return postbag__lost_note_range(d, &lost, reason, postbag__col_i64(old, 4));
}

/* Carries a destination's old entries of outbox_lost over to the new database.
 * Entries that cannot be read are skipped. */
static int keep_drops(struct salvage *s, const struct dest *d)
{
    struct stmt old;
    int err = POSTBAG_OK;
    int found = SQL_SELECT(s->from, &old,
        "SELECT lo, hi, n, reason, at_ms FROM main.outbox_lost WHERE dest = ?1"
        " AND exact AND lo BETWEEN 1 AND hi AND reason <> 'limit'"
        " AND reason IN (" POSTBAG__LOST_REASONS ")",
        SQL_TEXT(d->name));

    for (; found == 1 && err == POSTBAG_OK; found = postbag__row(&old))
        err = keep_drop(s, d, &old);
    postbag__finish(&old);
    return err;
}

static int note_lost_of(void *ctx, const char *dest)
{
    struct salvage *s = ctx;
    const struct dest d = {.db = s->to, .name = dest};
    int64_t unnamed = 0;
    int err = note_lost_log_rows(s, &d);

    if (err == POSTBAG_OK)
        err = keep_drops(s, &d);
    if (err != POSTBAG_OK || s->held_is_whole)
        return err;
    err = note_lost_held_rows(s, &d);
    if (err == POSTBAG_OK)
        err = SQL_GET(s->to,
            "SELECT sum(n) FROM outbox_lost"
            " WHERE dest = ?1 AND reason = 'damaged' AND NOT exact",
            SQL_TEXT(dest), SQL_TO(&unnamed));
    return err == POSTBAG_OK ? postbag__lost_cover(&d, "damaged", unnamed)
                             : err;
}

/* If the salvage has lost messages, saves a notice so that `postbag check` warns
 * for a day.  The notice is dated by the wall clock only, so its boot id and its
 * time since boot are left empty. */
static int report_loss(struct salvage *s)
{
    int found = SQL_FIND(s->to,
        "SELECT 1 FROM outbox_lost WHERE reason = 'damaged' AND at_ms = ?1",
        SQL_INT(s->now_ms));

    if (found != 1)
        return found;
    return SQL_RUN(s->to, RECREATED_SAVE,
        SQL_TEXT("the database was salvaged, and unreadable messages are lost"
                 " (see lost ls)"),
        SQL_INT(s->now_ms), SQL_BLOB(NULL, 0), SQL_INT(0));
}

/* Restores the old count of delivered messages.  The count is capped at the
 * number of settled rows that are neither held nor lost. */
static const char delivered[] =
    "UPDATE outbox_cursor AS c SET delivered = n, passed = passed - n"
    " FROM (SELECT dest, max(0, min(passed, (SELECT sum(delivered)"
    "   FROM temp.lanes WHERE name = dest))) AS n"
    "  FROM outbox_cursor WHERE lane = 0) t"
    " WHERE t.dest = c.dest AND c.lane = 0";

int postbag__salvage_note_lost(struct salvage *s)
{
    int err = s->log_is_whole ? POSTBAG_OK : find_gaps(s);

    if (err == POSTBAG_OK)
        err = postbag__exec(s->to, merge);
    if (err == POSTBAG_OK)
        err = postbag__dest_each(s->to, note_lost_of, s);
    if (err == POSTBAG_OK)
        err = report_loss(s);
    return err == POSTBAG_OK ? postbag__exec(s->to, delivered) : err;
}
