/* SPDX-License-Identifier: MIT */
/* Checks, in this order: the definitions, the values of each row
 * (verify_values.c), the rules between tables, and the file's pages. */
#include "recovery/verify.h"

#include <stdio.h>
#include <string.h>

#include "db/page_check.h"
#include "outbox/limit_store.h"
#include "outbox/profile_store.h"
#include "recovery/released_limits.h"
#include "recovery/verify_values.h"
#include "schema/meta_keys.h"
#include "schema/receipt_schema.h"
#include "schema/schema.h"

/* ---- definitions ---- */

/* The database's definitions are compared with those of a "model".  The model is a
 * fresh in-memory database, created with the options of the database being
 * checked. */

/* Creates an outbox in the in-memory database `model`, with the options that
 * are stored in `db`. */
static int set_options(struct db *model, struct db *db)
{
    struct limits limits;
    int64_t max_payload = 0;
    int64_t is_oldest = 0;
    int64_t has_shortcut = 0;
    int err = postbag__db_meta(db, META_MAX_PAYLOAD, &max_payload);

    if (err == POSTBAG_OK)
        err = postbag__limits_read(db, &limits);
    /* The database keeps a release's limit triggers until a newer relay starts. */
    if (err == POSTBAG_OK)
        err = SQL_GET(db,
            "SELECT max(instr(sql, 'LIMIT 10000')),"
            " max(instr(sql, '" TIMES_LARGEST_ROW "'))"
            " FROM main.sqlite_schema WHERE name GLOB 'outbox_limit_*'",
            SQL_TO(&is_oldest), SQL_TO(&has_shortcut));
    if (err != POSTBAG_OK)
        return err;
    err = postbag__schema_minimal(model, (uint32_t)max_payload);
    if (err == POSTBAG_OK && has_shortcut)
        err = postbag__limits_set(model, &limits);
    else if (err == POSTBAG_OK)
        err = postbag__limits_write(model, &limits,
            is_oldest ? released_drop_trigger : postbag__summing_trigger);
    return postbag__db_pass(db, model, err);
}

/* Adds the receipt tables to the reference database `model` if `db` has them.
 * Sets *is_newer_out if `db` has a newer schema than this library.  Only the
 * names of objects can then be compared, not their definitions. */
static int set_version(struct db *model, struct db *db, int *is_newer_out)
{
    struct postbag_schema found;
    int err = postbag__schema_read(db, &found);

    if (err != POSTBAG_OK)
        return err;
    if (found.version == POSTBAG__SCHEMA_RECEIPTS && postbag__has_receipts(db))
        return postbag__db_pass(db, model, postbag__receipt_schema_add(model));
    *is_newer_out = found.version > found.known;
    return POSTBAG_OK;
}

static int copy_dest(struct db *model, struct db *db, const char *dest)
{
    const struct postbag_profile *profile;
    int err = postbag__profile_read(db, dest, &profile);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__schema_add_dest(model, dest);
    if (err == POSTBAG_OK)
        err = postbag__profile_set(model, dest, profile);
    return postbag__db_pass(db, model, err);
}

static int copy_dests(
    struct db *model, struct db *db, const struct postbag_verify *v)
{
    struct stmt s;
    int err = SQL_SELECT(db, &s, "SELECT name FROM outbox_dest");

    for (; err == 1; err = postbag__row(&s)) {
        err = copy_dest(model, db, postbag__col_string(&s, 0));
        if (err == POSTBAG_EINVAL)
            err = postbag__verify_report(
                v, "schema", postbag__col_string(&s, 0), db->fault.text);
        if (err != POSTBAG_OK)
            break;
    }
    postbag__finish(&s);
    return err < 0 ? postbag__verify_unreadable(db, v, "schema", NULL, err)
                   : err;
}

/* The current row of `wanted` gives an object's type, name and SQL.  Reports a
 * finding if the database `other` lacks that object, or defines it differently.
 * With names_only, a different definition is accepted.  If `missing` is NULL, so is the
 * lack of the object. */
static int compare(const struct postbag_verify *v, struct stmt *wanted,
    struct db *other, int names_only, const char *missing)
{
    const char *kind = postbag__col_string(wanted, 0);
    const char *name = postbag__col_string(wanted, 1);
    int64_t is_same = 0;
    char text[160];
    int found = SQL_FIND(other,
        "SELECT iif(?4, ?3 NOT NULL, sql = ?3) FROM main.sqlite_schema"
        " WHERE type = ?1 AND name = ?2",
        SQL_TEXT(kind), SQL_TEXT(name), SQL_TEXT(postbag__col_text(wanted, 2)),
        SQL_INT(names_only), SQL_TO(&is_same));

    if (found < 0 || is_same || (!found && missing == NULL))
        return found < 0 ? found : POSTBAG_OK;
    (void)snprintf(text, sizeof(text), "%s %s %s", kind, name,
        found ? "is not as this library writes it" : missing);
    return postbag__verify_report(v, "schema", NULL, text);
}

static int find_missing(struct db *model, struct db *db,
    const struct postbag_verify *v, int names_only)
{
    struct stmt s;
    int err = SQL_SELECT(model, &s,
        "SELECT type, name, sql, name IN (" RECEIPT_RETIRED_TRIGGERS ")"
        " FROM sqlite_schema WHERE sql NOT NULL"
        " AND name NOT IN (" POSTBAG__ADDED_INDEXES ")");

    for (; err == 1; err = postbag__row(&s)) {
        err = compare(v, &s, db, names_only,
            postbag__col_i64(&s, 3) ? NULL : "is missing");
        if (err != POSTBAG_OK)
            break;
    }
    postbag__finish(&s);
    return err;
}

/* Reports triggers of ours that the stored options no longer call for.  Such a
 * leftover trigger could wrongly refuse messages. */
static int find_leftovers(
    struct db *model, struct db *db, const struct postbag_verify *v)
{
    struct stmt s;
    int err = SQL_SELECT(db, &s,
        "SELECT type, name, sql FROM main.sqlite_schema"
        " WHERE type = 'trigger' AND tbl_name = 'outbox'"
        "  AND (name IN ('outbox_limit_rows', 'outbox_limit_bytes',"
        "  'outbox_receipt_keep') OR name GLOB 'outbox_profile_[0-9]*')");

    for (; err == 1; err = postbag__row(&s)) {
        err = compare(v, &s, model, 1, "ought to be gone");
        if (err != POSTBAG_OK)
            break;
    }
    postbag__finish(&s);
    return err;
}

static int check_definitions(struct db *db, const struct postbag_verify *v)
{
    struct db model;
    int is_newer = 0;
    int err = postbag__db_open(&model, ":memory:", DB_SCRATCH, DB_NORMAL, 0);

    err = postbag__db_pass(db, &model, err);
    if (err == POSTBAG_OK)
        err = set_options(&model, db);
    if (err == POSTBAG_OK)
        err = set_version(&model, db, &is_newer);
    if (err == POSTBAG_OK && postbag__has_discards(db))
        err =
            postbag__db_pass(db, &model, postbag__schema_add_discards(&model));
    if (err == POSTBAG_OK)
        err = copy_dests(&model, db, v);
    model.fault.code = POSTBAG_OK;
    if (err == POSTBAG_OK)
        err = find_missing(&model, db, v, is_newer);
    if (err == POSTBAG_OK && !is_newer)
        err = find_leftovers(&model, db, v);
    if (err != POSTBAG_OK && model.fault.code == err)
        err = postbag__db_pass(db, &model, err);
    postbag__db_close(&model);
    return err;
}

/* ---- rules between tables ---- */

/* No rule below depends on a particular drop reason in outbox_lost, so adding a
 * reason needs no new rule. */

#define PUT POSTBAG__LAST_SEQ
#define ROW_BYTES "length(CAST(topic AS BLOB)) + length(CAST(payload AS BLOB))"
/* The total bytes ever put, as the relay counts them; 0 if outbox_sum is
 * empty. */
#define PUT_BYTES "ifnull(" POSTBAG__BYTES_PUT("") ", 0)"
/* Applies the aggregate `what` to the log rows above the cursor `c`.  Urgent
 * lanes have their own subquery, because SQLite uses the partial index of
 * urgent rows only if the query has the literal "priority > 0". */
#define ABOVE(what) \
    "sum(iif(c.lane = 0, (SELECT " what " FROM outbox WHERE seq > c.acked" \
    "  AND priority = 0), (SELECT " what " FROM outbox WHERE priority > 0" \
    "  AND priority = c.lane AND seq > c.acked)))"
#define ROWS_ABOVE ABOVE("count(*)")
#define BYTES_ABOVE ABOVE("ifnull(sum(" ROW_BYTES "), 0)")
/* True if outbox_held has a row that is older than `h` and not dead, with the same
 * destination, key and lane. */
#define OLDER_LIVE \
    "EXISTS (SELECT 1 FROM outbox_held e WHERE e.dest = h.dest" \
    " AND e.key = h.key AND e.key IS NOT NULL AND e.priority = h.priority" \
    " AND e.seq < h.seq AND e.state <> 'dead')"
/* STRAY finds rows whose destination does not exist, and STRAY_LANE finds rows
 * whose cursor does not exist. */
#define STRAY(table) \
    "SELECT dest, printf('%d rows are of no destination', count(*))" \
    " FROM " table " WHERE dest NOT IN (SELECT name FROM outbox_dest)" \
    " GROUP BY dest"
#define STRAY_LANE(table) \
    "SELECT dest, printf('%d rows are of lane %d, which has no cursor'," \
    " count(*), lane) FROM " table " WHERE (dest, lane) NOT IN" \
    " (SELECT dest, lane FROM outbox_cursor) GROUP BY dest, lane"
#define CURSOR_OF_HELD \
    "outbox_held h JOIN outbox_cursor c" \
    " ON c.dest = h.dest AND c.lane = h.priority"

static const struct verify_rule rules[] = {
    {"dest", "SELECT NULL, 'there is none'"
             " WHERE NOT EXISTS (SELECT 1 FROM outbox_dest)"},
    {"dest", "SELECT d.name, printf('row %lld of lane %d is in an archive, but"
             " not settled', min(o.seq), c.lane)"
             " FROM outbox_dest d JOIN outbox_cursor c ON c.dest = d.name"
             " JOIN outbox o ON o.seq > c.acked AND o.seq <= d.archived"
             "  AND +o.priority = c.lane GROUP BY d.name, c.lane"},
    {"cursor",
        "SELECT d.name, printf('has %d cursors, not 4', count(c.lane))"
        " FROM outbox_dest d LEFT JOIN outbox_cursor c ON c.dest = d.name"
        "  AND c.lane BETWEEN 0 AND 3 GROUP BY d.name"
        " HAVING count(c.lane) <> 4"},
    {"cursor",
        "SELECT dest, printf('the cursor of lane %d belongs to nothing', lane)"
        " FROM outbox_cursor WHERE lane NOT BETWEEN 0 AND 3"
        "  OR dest NOT IN (SELECT name FROM outbox_dest)"},
    {"cursor",
        "SELECT dest, printf('lane %d is settled up to %lld, but the newest"
        " row is %lld', lane, acked, " PUT
        ") FROM outbox_cursor WHERE acked > " PUT},
    {"cursor",
        "SELECT dest, printf('lane %d is settled up to %lld, but only %lld was"
        " reserved', lane, acked, sent_hi)"
        " FROM outbox_cursor WHERE acked > sent_hi"},
    {"cursor",
        "SELECT d.name, printf('lane %d is settled up to %lld, but the first"
        " row of the destination is %lld', c.lane, c.acked, d.first_seq)"
        " FROM outbox_dest d JOIN outbox_cursor c ON c.dest = d.name"
        " WHERE c.acked < d.first_seq - 1"},
    {"cursor",
        "SELECT dest, printf('a counter of lane %d is below 0', lane)"
        " FROM outbox_cursor WHERE min(settled_rows, settled_bytes, delivered,"
        "  dropped, passed, replayed) < 0"},
    {"ledger",
        "SELECT dest, printf('%lld rows are settled and %lld replayed, but"
        " %lld delivered + %lld held or dead + %lld dropped + %lld passed make"
        " %lld', s, r, v, h, l, p, v + h + l + p)"
        " FROM (SELECT dest, sum(settled_rows) AS s, sum(replayed) AS r,"
        "  sum(delivered) AS v, sum(dropped) AS l, sum(passed) AS p,"
        "  (SELECT count(*) FROM " CURSOR_OF_HELD
        "   WHERE h.dest = o.dest AND h.seq <= c.acked) AS h"
        "  FROM outbox_cursor o GROUP BY dest) WHERE s + r <> v + h + l + p"},
    {"ledger",
        "SELECT dest, printf('of %lld rows put %lld are settled, which leaves"
        " %lld, but %lld stand above the cursors', put, s, put - s, n)"
        " FROM (SELECT dest, " PUT " AS put, sum(settled_rows) AS s,"
        "  " ROWS_ABOVE " AS n FROM outbox_cursor c GROUP BY dest)"
        " WHERE put - s <> n"},
    {"ledger",
        "SELECT dest, printf('of %lld bytes put %lld are settled, which leaves"
        " %lld, but %lld stand above the cursors', put, s, put - s, n)"
        " FROM (SELECT dest, " PUT_BYTES " AS put, sum(settled_bytes) AS s,"
        "  " BYTES_ABOVE " AS n FROM outbox_cursor c GROUP BY dest)"
        " WHERE n <> put - s"},
    {"ledger",
        "SELECT dest, printf('%lld rows are counted as dropped, outbox_lost"
        " tells of %lld', l, n) FROM (SELECT dest, sum(dropped) AS l,"
        "  (SELECT ifnull(sum(n), 0) FROM outbox_lost t"
        "   WHERE t.dest = c.dest) AS n"
        "  FROM outbox_cursor c GROUP BY dest) WHERE l <> n"},
    {"lost",
        "SELECT dest, printf('rows %lld to %lld, reason %s: %lld messages and"
        " %lld bytes cannot be', lo, hi, reason, n, bytes) FROM outbox_lost"
        " WHERE lo < 1 OR hi < lo OR n < 1 OR bytes < 0"
        "  OR exact AND n > hi - lo + 1 OR hi > " PUT},
    {"lost",
        "SELECT dest, printf('lane %d counts %lld entries that name messages,"
        " not %lld', lane, losses, n) FROM (SELECT *, iif(lane = 0, (SELECT"
        "   count(*) FROM outbox_lost t WHERE t.dest = c.dest AND exact), 0)"
        "  AS n FROM outbox_cursor c) WHERE losses <> n"},
    {"total", "SELECT NULL, 'there is none'"
              " WHERE NOT EXISTS (SELECT 1 FROM outbox_sum)"},
    {"total",
        "SELECT NULL, printf('rows %lld to %lld have %lld bytes, the totals"
        " differ by %lld', was + 1, seq, got, bytes - had)"
        " FROM (SELECT *, (SELECT count(*) FROM outbox o"
        "   WHERE o.seq > s.was AND o.seq <= s.seq) AS n,"
        "  (SELECT ifnull(sum(" ROW_BYTES "), 0) FROM outbox o"
        "   WHERE o.seq > s.was AND o.seq <= s.seq) AS got"
        "  FROM (SELECT seq, bytes, lag(seq) OVER w AS was,"
        "   lag(bytes) OVER w AS had FROM outbox_sum"
        "   WINDOW w AS (ORDER BY seq)) s WHERE was IS NOT NULL)"
        /* `had` and `bytes` are two consecutive running totals.  `got` is the size
         * of the n rows that are still stored between them.  If no row there was
         * deleted, `got` must equal bytes - had.  Otherwise `got` may also be
         * smaller, because the totals can include deleted rows. */
        " WHERE got > bytes - had OR (n = seq - was AND got <> bytes - had)"},
    {"total",
        "SELECT NULL, printf('of the totals at each 256th row from %lld to"
        " %lld there are %lld, not %lld', lo, put, n, put / 256 - lo / 256)"
        " FROM (SELECT ifnull(min(seq), 0) AS lo, count(*) FILTER (WHERE"
        "   seq % 256 = 0 AND seq > (SELECT min(seq) FROM outbox_sum)) AS n,"
        "  " PUT " AS put FROM outbox_sum) WHERE n <> put / 256 - lo / 256"},
    {"held",
        "SELECT dest, printf('lane %d counts %lld held rows of %lld bytes and"
        " %lld dead of %lld; there are %lld of %lld and %lld of %lld', lane,"
        " held_rows, held_bytes, dead_rows, dead_bytes, h, hb, n - h, b - hb)"
        " FROM (SELECT c.*, count(t.seq) AS n,"
        "  count(t.seq) FILTER (WHERE t.state <> 'dead') AS h,"
        "  ifnull(sum(" ROW_BYTES "), 0) AS b, ifnull(sum(" ROW_BYTES ")"
        "   FILTER (WHERE t.state <> 'dead'), 0) AS hb"
        "  FROM outbox_cursor c LEFT JOIN outbox_held t ON t.dest = c.dest"
        "   AND t.priority = c.lane GROUP BY c.dest, c.lane)"
        " WHERE (held_rows, held_bytes, dead_rows, dead_bytes)"
        "  <> (h, hb, n - h, b - hb)"},
    {"held", "SELECT dest, printf('row %lld of lane %d has no cursor', seq,"
             " priority) FROM outbox_held h WHERE NOT EXISTS (SELECT 1"
             "  FROM outbox_cursor c WHERE c.dest = h.dest"
             "  AND c.lane = h.priority)"},
    {"held",
        "SELECT h.dest, printf('row %lld is held, but only %lld was reserved',"
        " h.seq, c.sent_hi) FROM " CURSOR_OF_HELD " WHERE h.seq > c.sent_hi"},
    {"held",
        "SELECT h.dest, printf('row %lld is above the cursor at %lld, and not"
        " in the log', h.seq, c.acked) FROM " CURSOR_OF_HELD
        " WHERE h.seq > c.acked"
        "  AND NOT EXISTS (SELECT 1 FROM outbox o WHERE o.seq = h.seq)"},
    {"held",
        "SELECT h.dest, printf('row %lld is another message than in the log',"
        " h.seq) FROM outbox_held h JOIN outbox o ON o.seq = h.seq"
        " WHERE o.id <> h.id OR o.priority <> h.priority"
        "  OR o.key IS NOT h.key OR o.dest <> h.dest"},
    {"held",
        "SELECT h.dest, printf('row %lld waits behind a row of its key, but"
        " there is none', h.seq) FROM outbox_held h"
        " WHERE h.state = 'behind' AND NOT " OLDER_LIVE},
    {"held",
        "SELECT h.dest, printf('row %lld is tried while an older row of its"
        " key waits', h.seq) FROM outbox_held h"
        " WHERE h.state IN ('retry', 'suspect') AND " OLDER_LIVE},
    {"held",
        "SELECT dest, printf('row %lld is %s, and dead_ms says otherwise', seq,"
        " state) FROM outbox_held"
        " WHERE (state = 'dead') <> (dead_ms IS NOT NULL)"},
    {"held",
        "SELECT h.dest, printf('row %lld is replayed, but was never settled',"
        " h.seq) FROM " CURSOR_OF_HELD " WHERE h.replay <> 0"
        "  AND h.seq > c.acked"},
    {"acks",
        "SELECT a.dest, printf('row %lld of lane %d was acknowledged, but the"
        " cursor is at %lld', a.upto, a.lane, c.acked)"
        " FROM outbox_acks a JOIN outbox_cursor c ON c.dest = a.dest"
        "  AND c.lane = a.lane WHERE a.upto > c.acked"},
    {"acks",
        "SELECT dest, printf('rows %lld and %lld of lane %d were acknowledged"
        " in one boot at %lld ms and, later, at %lld ms', was, upto, lane,"
        " before, mono_ms) FROM (SELECT *, lag(upto) OVER w AS was,"
        "  lag(mono_ms) OVER w AS before FROM outbox_acks"
        "  WINDOW w AS (PARTITION BY dest, lane, boot ORDER BY upto))"
        " WHERE boot IS NOT NULL AND mono_ms < before"},
    {"acks", STRAY_LANE("outbox_acks")},
    {"late", STRAY_LANE("outbox_late")},
    {"lost", STRAY("outbox_lost")},
    {"seen", STRAY("outbox_seen")},
    {"late",
        "SELECT k.dest, printf('row %lld of lane %d was delivered late, but the"
        " cursor is at %lld', k.seq, k.lane, c.acked)"
        " FROM outbox_late k JOIN outbox_cursor c ON c.dest = k.dest"
        "  AND c.lane = k.lane WHERE k.seq > c.acked"},
    {"inbox",
        "SELECT NULL, printf('command %lld is %s, and processed_ms is %s',"
        " arrival, state, ifnull(processed_ms, 'NULL')) FROM inbox"
        " WHERE state = 'done' AND processed_ms IS NULL"
        "  OR state IN ('due', 'deferred', 'claimed')"
        "   AND processed_ms IS NOT NULL"},
    {"inbox",
        "SELECT NULL, printf('%lld open commands of %lld bytes and %lld done"
        " ones are counted; there are %lld of %lld and %lld', open_rows,"
        " open_bytes, done_rows, o, b, d) FROM inbox_sum, (SELECT"
        "  count(*) FILTER (WHERE state NOT IN ('done', 'dead')) AS o,"
        "  ifnull(sum(ifnull(length(CAST(payload AS BLOB)), 0)"
        "   + ifnull(length(CAST(headers AS BLOB)), 0))"
        "   FILTER (WHERE state NOT IN ('done', 'dead')), 0) AS b,"
        "  count(*) FILTER (WHERE state = 'done') AS d FROM inbox)"
        " WHERE (open_rows, open_bytes, done_rows) <> (o, b, d)"},
    {"inbox", "SELECT NULL, 'nothing counts the commands'"
              " WHERE NOT EXISTS (SELECT 1 FROM inbox_sum)"},
    {"inbox",
        "SELECT NULL, printf('version %lld is the last one of key %s and"
        " consumer %s, but command %lld does not say so', last_version,"
        " substr(quote(key), 1, 60), substr(quote(consumer), 1, 60), arrival)"
        " FROM " VERIFY_STRAY_INBOX_KEYS},
    {"meta", "SELECT NULL, printf('there is no %s', column1)"
             " FROM (VALUES ('" META_STREAM "'), ('" META_MACHINE "'),"
             " ('" META_FILE "'),"
             "  ('" META_MAX_PAYLOAD "'), ('" META_MAX_ROWS "'),"
             " ('" META_MAX_BYTES "'), ('" META_OVERFLOW "'),"
             "  ('" META_MIN_FREE_BYTES "'))"
             " WHERE column1 NOT IN (SELECT key FROM outbox_meta"
             "  WHERE value NOT NULL OR key IN ('" META_MACHINE "',"
             " '" META_FILE "'))"},
};

static const struct verify_rule receipt_rule = {"receipt",
    "SELECT dest, printf('lane %d is confirmed up to %s, but settled up to"
    " %lld', lane, quote(confirmed), acked) FROM outbox_cursor"
    " LEFT JOIN outbox_receipt USING (dest, lane)"
    " WHERE dest IN (SELECT dest FROM outbox_receipt)"
    " AND NOT ifnull(confirmed BETWEEN 0 AND acked, 0)"
    " UNION ALL " STRAY("outbox_receipt") " UNION ALL " STRAY("outbox_owed")};

/* ---- SQLite's checks of the pages, and of our tables and indexes ---- */

static const char *const tables[] = {"outbox_meta", "outbox_dest",
    "outbox_cursor", "outbox", "outbox_sum", "outbox_acks", "outbox_late",
    "outbox_held", "outbox_lost", "outbox_seen", "outbox_receipt",
    "outbox_owed", "outbox_discard", "inbox", "inbox_key", "inbox_sum"};

static int report_pages(void *v, const char *text)
{
    return postbag__verify_report(v, "file", NULL, text);
}

/* Runs integrity_check on one table and reports its findings.  It skips the
 * findings about pages, which start with asterisks, because
 * postbag__check_pages has already reported those. */
static int check_table(
    struct db *db, const struct postbag_verify *v, const char *table)
{
    struct stmt s;
    int result = 0;
    int got = SQL_SELECT(db, &s,
        "SELECT iif(t LIKE '% index %', 'index', 'file'), t FROM (SELECT"
        " integrity_check AS t FROM pragma_integrity_check(?1))"
        " WHERE t <> 'ok' AND t NOT LIKE '*%' LIMIT ?2",
        SQL_TEXT(table), SQL_INT(VERIFY_MOST));

    while (got == 1 &&
           (result = postbag__verify_report(v, postbag__col_string(&s, 0), NULL,
                postbag__col_string(&s, 1))) == 0)
        got = postbag__row(&s);
    postbag__finish(&s);
    /* ESCHEMA does not indicate damage here, so it is not reported.  Either the
     * table is absent, or it cannot be checked because the application has indexed
     * it with a collation or function of its own. */
    return got >= 0 || got == POSTBAG_ESCHEMA
               ? result
               : postbag__verify_unreadable(db, v, "index", NULL, got);
}

/*
 * Like report_pages, but for a repaired database.  A repair leaves unused pages
 * until the next vacuum, so a `text` that lists only unused pages is ignored.
 * Checking its first finding is enough, because SQLite lists unused pages last.
 */
static int report_pages_after_repair(void *ctx, const char *text)
{
    const char *first = strchr(text, '\n');
    const char *unused = strstr(text, "never used");

    if (first != NULL && unused != NULL &&
        unused < first + 1 + strcspn(first + 1, "\n"))
        return 0;
    return report_pages(ctx, text);
}

static int check_file(struct db *db, const struct postbag_verify *v)
{
    struct postbag_verify listener = *v;
    int is_repaired =
        SQL_FIND(db, "SELECT 1 FROM outbox_meta"
                     " WHERE key = '" META_DAMAGE_FOUND "' AND value > 0");
    struct page_check check = {.ctx = &listener,
        .finding = is_repaired == 1 ? report_pages_after_repair : report_pages};

    /* Go on if outbox_meta is damaged or missing, since other checks report
     * that. */
    if (is_repaired < 0 && is_repaired != POSTBAG_ECORRUPT &&
        is_repaired != POSTBAG_ESCHEMA)
        return is_repaired;
    int err = postbag__check_pages(db, &check);

    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]) && err == 0; i++)
        err = check_table(db, v, tables[i]);
    return err;
}

/* ---- all checks ---- */

int postbag__verify(struct db *db, const struct postbag_verify *v)
{
    int err = check_definitions(db, v);

    if (err < 0)
        err = postbag__verify_unreadable(db, v, "schema", NULL, err);
    if (err == 0)
        err = postbag__verify_values(db, v);
    for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]) && err == 0; i++)
        err = postbag__verify_run(db, v, &rules[i]);
    if (err == 0)
        err = check_file(db, v);
    if (err == 0 && postbag__has_receipts(db))
        err = postbag__verify_run(db, v, &receipt_rule);
    return err;
}
