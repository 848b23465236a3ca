/* SPDX-License-Identifier: MIT */
/*
 * Limits become a trigger with literals, as max_payload does (schema.c), so
 * that plain SQL meets them too.  What waits is what was put less what the
 * slowest destination has settled; both are known without a walk.  The row is
 * refused before it exists, or older ones make room for it: only the statement
 * is undone, and the rest of the application's transaction stays.
 */
#include "outbox/limit_store.h"

#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "db/db.h"
#include "outbox/coalesce_store.h"
#include "outbox/pressure_store.h"
#include "schema/drop_sql.h"
#include "schema/fragments.h"
#include "schema/schema.h"
#include "schema/sql_parts.h"

/* ---- the trigger ---- */

/* What NEW brings, and what it replaces, whichever trigger comes first. */
#define NEW_BYTES \
    "(length(CAST(NEW.topic AS BLOB)) + length(CAST(NEW.payload AS BLOB)))"
#define REPLACED(what) \
    "iif(NEW.coalesce IS NULL, 0, (SELECT " what \
    " FROM outbox o WHERE " POSTBAG__REPLACED "))"

/* A put makes room for itself and no more; one larger than its limit gets in
 * when nothing else waits.  postbag__bulk_part() in SQL. */
#define NEEDED \
    "min(" NEW_BYTES ", (SELECT iif(NEW.priority > 0, value," \
    "  value - max(value / 8, value > 1)) FROM outbox_meta" \
    " WHERE key = 'max_bytes'))"

/*
 * Urgent rows are never dropped, so they gather at the head of the log, and bulk
 * rows have no index.  The key no_bulk of outbox_meta skips them.  Its value
 * "HI LO" says that no bulk row has LO < seq <= HI, which stays true whoever
 * writes next.  It moves only over 32 rows or more, so it is rarely written.
 */
#define RESERVED "(SELECT max(sent_hi) FROM outbox_cursor WHERE lane = 0)"
#define HEAD \
    "(SELECT max(r, ifnull((SELECT CAST(value AS INTEGER) FROM outbox_meta" \
    " WHERE key = 'no_bulk' AND CAST(substr(value, 21) AS INTEGER) <= r" \
    " AND CAST(value AS INTEGER) <= NEW.seq), 0))" \
    " FROM (SELECT max(sent_hi) AS r FROM outbox_cursor WHERE lane = 0))"
#define SKIP \
    "INSERT INTO outbox_meta SELECT 'no_bulk', printf('%-20d%d'," \
    " ifnull((SELECT seq - 1 FROM outbox WHERE seq > {head} AND priority = 0" \
    " ORDER BY seq LIMIT 1), NEW.seq), {reserved})" \
    " WHERE (SELECT sum(priority > 0) FROM (SELECT priority FROM outbox" \
    " WHERE seq > {head} ORDER BY seq LIMIT 32)) = 32" \
    " ON CONFLICT DO UPDATE SET value = excluded.value; "

/*
 * A put drops the oldest bulk rows that no relay has reserved and that it does
 * not replace anyway, up to the cut.  The search ends there, because it needs no
 * sort.  Dropping does not change what the condition reads (drop_sql.h).  It has
 * one bound on each side, or SQLite may walk to the other.
 */
#define CANDIDATES " FROM outbox o WHERE {may_drop} AND o.seq < NEW.seq"
static const struct sql_part current_search[] = {
    {"{cut_rows}", "(SELECT o.seq" CANDIDATES " ORDER BY o.seq LIMIT 1)"},
    {"{cut_bytes}",
        "(SELECT seq FROM (SELECT o.seq, sum({bytes}) OVER"
        " (ORDER BY o.seq ROWS UNBOUNDED PRECEDING) AS upto" CANDIDATES
        ") WHERE upto >= {needed} LIMIT 1)"},
    {"{may_drop}", "o.priority = 0 AND o.seq > {head}"
                   " AND (o.coalesce = NEW.coalesce AND NEW.priority = 0"
                   " AND o.key IS NEW.key"
                   " AND (NEW.dest IS NULL OR o.dest IS NEW.dest)) IS NOT 1"},
    {"{skip}", SKIP},
    {"{head}", HEAD},
    {0},
};
#define OLDEST "{may_drop} AND o.seq <= {cut}"

/* A refused put cannot save no_bulk, so urgent puts keep it current. */
static const char skip_trigger[] =
    "CREATE TRIGGER " POSTBAG__SKIP_TRIGGER " AFTER INSERT ON outbox"
    " WHEN NEW.priority > 0 BEGIN {skip}END";

/* An entry may grow as long as nothing above it was sent: what it then spans
 * was dropped, is of other lanes, or for others. */
#define GROWS \
    "reason = 'limit' AND outbox_lost.hi = (SELECT max(hi)" \
    " FROM outbox_lost x WHERE x.dest = l.name AND x.reason = 'limit'" \
    "  AND x.exact)" \
    " AND outbox_lost.hi < l.lo AND outbox_lost.hi > {reserved}"
#define GREW "reason = 'limit' AND hi = l.hi"
#define DROP "{count}" DROP_EXTEND(GROWS) DROP_RECORD("limit", GREW) "{delete}"

/* One rule, one trigger. */
struct rule {
    const char *name, *waits, *replaced, *brought; /* terms */
    const char *option, *unit, *cut;
};

static const struct rule rules[] = {
    {"outbox_limit_rows", ROWS_WAIT(""), REPLACED("count(*)"), "1", "max_rows",
        "messages", "{cut_rows}"},
    {"outbox_limit_bytes", BYTES_WAIT(""), REPLACED("ifnull(sum({bytes}), 0)"),
        NEW_BYTES, "max_bytes", "bytes", "{cut_bytes}"},
    {.name = POSTBAG__SKIP_TRIGGER, .cut = ""},
};
enum { RULES = sizeof(rules) / sizeof(rules[0]), TRIGGER_SIZE = 12000 };

/* Is so much reached for NEW? */
#define IS_REACHED " >= iif(NEW.priority > 0, %lu, %lu)"

/* db/fault.c knows these texts by their beginning. */
#define FULL \
    "SELECT iif(NEW.priority > 0," \
    " RAISE(ABORT, 'postbag: outbox is full: %s (%lu) %s wait')," \
    " RAISE(ABORT, 'postbag: outbox is full: %s (%lu) %s wait, less an" \
    " eighth that is kept for priority 1 to 3'))"

/* The statement that makes its trigger; "" without a limit.  Before the row
 * exists it is refused; dropping comes after, or the newest row would go. */
static void write_trigger(char out[TRIGGER_SIZE], const struct rule *r,
    const struct limits *l, const struct sql_part *search)
{
    uint32_t most = r == &rules[0] ? l->max_rows : l->max_bytes;
    unsigned long limit = most;
    unsigned long bulk = (unsigned long)postbag__bulk_part(most);
    int drops = l->drop_oldest && (l->max_rows != 0 || l->max_bytes != 0);
    const struct sql_part cut[] = {{"{cut}", r->cut}, {0}};
    static const struct sql_part terms[] = {{"{needed}", NEEDED},
        {"{bytes}", DROP_BYTES}, {"{reserved}", RESERVED}, {0}};

    out[0] = '\0';
    if (r->option == NULL && drops && search == current_search)
        memcpy(out, skip_trigger, sizeof(skip_trigger));
    if (r->option != NULL && limit != 0)
        (void)snprintf(out, TRIGGER_SIZE,
            "CREATE TRIGGER %s %s INSERT ON outbox WHEN %s - %s%s%s" IS_REACHED
            " BEGIN %s" FULL "%s END",
            r->name, drops ? "AFTER" : "BEFORE", r->waits, r->replaced,
            drops ? " - " : "", drops ? r->brought : "", limit, bulk,
            drops ? "{skip}" : "", r->option, limit, r->unit, r->option, limit,
            r->unit, drops ? " WHERE {cut} IS NULL; " DROP : ";");
    postbag__drop_expand(out, TRIGGER_SIZE, OLDEST, "0");
    postbag__sql_expand(out, TRIGGER_SIZE, cut);
    postbag__sql_expand(out, TRIGGER_SIZE, search);
    postbag__sql_expand(out, TRIGGER_SIZE, terms);
}

/* ---- setting them ---- */

static const char *overflow_of(const struct limits *l)
{
    return l->drop_oldest ? "drop_oldest" : "reject";
}

int postbag__overflow_parse(const char *name, struct limits *l)
{
    if (name[0] == '\0')
        return POSTBAG_OK;
    l->drop_oldest = strcmp(name, "drop_oldest") == 0;
    return strcmp(name, overflow_of(l)) == 0 ? POSTBAG_OK : POSTBAG_EINVAL;
}

/* 1, 0 or an error.  Another library may have other rules. */
static int has_trigger(struct db *db, const char *name, const char *sql)
{
    return SQL_FIND(db,
        "SELECT 1 WHERE ifnull((SELECT sql FROM sqlite_schema"
        "  WHERE type = 'trigger' AND name = ?1), '') = ?2",
        SQL_TEXT(name), SQL_TEXT(sql));
}

static int set_trigger(struct db *db, const char *name, const char *sql)
{
    char drop[80];
    int err;

    (void)snprintf(drop, sizeof(drop), "DROP TRIGGER IF EXISTS %s", name);
    err = postbag__exec(db, drop);
    return err == POSTBAG_OK && sql[0] != '\0' ? postbag__exec(db, sql) : err;
}

static void bind_limits(struct stmt *s, const struct limits *l)
{
    postbag__bind_i64(s, 1, l->max_rows);
    postbag__bind_i64(s, 2, l->max_bytes);
    postbag__bind_text(s, 3, overflow_of(l));
}

static int is_stored(struct db *db, const struct limits *l)
{
    struct stmt s;
    int err = postbag__prepare(db, &s,
        "SELECT count(*) = 3 FROM outbox_meta WHERE (key, value) IN (VALUES"
        " ('max_rows', ?1), ('max_bytes', ?2), ('overflow', ?3))");

    if (err != POSTBAG_OK)
        return err;
    bind_limits(&s, l);
    err = postbag__row(&s);
    if (err == 1)
        err = postbag__col_i64(&s, 0) != 0;
    postbag__finish(&s);
    return err;
}

static int store(struct db *db, const struct limits *l)
{
    struct stmt s;
    int err = postbag__prepare(db, &s,
        "REPLACE INTO outbox_meta(key, value) VALUES"
        " ('max_rows', ?1), ('max_bytes', ?2), ('overflow', ?3)");

    if (err != POSTBAG_OK)
        return err;
    bind_limits(&s, l);
    err = postbag__run(&s);
    postbag__finish(&s);
    return err;
}

static int is_set(struct db *db, const struct limits *l)
{
    char sql[TRIGGER_SIZE];
    int err = is_stored(db, l);

    for (size_t i = 0; i < RULES && err == 1; i++) {
        write_trigger(sql, &rules[i], l, current_search);
        err = has_trigger(db, rules[i].name, sql);
    }
    return err;
}

int postbag__limits_write(
    struct db *db, const struct limits *l, const struct sql_part *search)
{
    char sql[TRIGGER_SIZE];
    int err = store(db, l);

    for (size_t i = RULES; i-- > 0 && err == POSTBAG_OK;) {
        write_trigger(sql, &rules[i], l, search);
        err = set_trigger(db, rules[i].name, sql);
    }
    return err;
}

int postbag__limits_read(struct db *db, struct limits *out)
{
    int64_t max_rows = 0;
    int64_t max_bytes = 0;
    int64_t drops = 0;
    int err = SQL_GET(db,
        "SELECT ifnull((SELECT value FROM outbox_meta"
        " WHERE key = 'max_rows'), 0)",
        SQL_TO(&max_rows));

    if (err == POSTBAG_OK)
        err = SQL_GET(db,
            "SELECT ifnull((SELECT value FROM outbox_meta"
            " WHERE key = 'max_bytes'), 0)",
            SQL_TO(&max_bytes));
    if (err == POSTBAG_OK)
        err = SQL_GET(db,
            "SELECT EXISTS (SELECT 1 FROM outbox_meta"
            " WHERE key = 'overflow' AND value = 'drop_oldest')",
            SQL_TO(&drops));
    out->max_rows = (uint32_t)max_rows;
    out->max_bytes = (uint32_t)max_bytes;
    out->drop_oldest = drops != 0;
    return err;
}

static uint32_t option(uint32_t given, uint32_t stored)
{
    if (given == 0)
        return stored;
    return given == POSTBAG__NO_LIMIT ? 0 : given;
}

/* As they are, and as the options make them: 1 if that is the same, trigger
 * and all; 0, or an error. */
static int compare(struct db *db, const struct limit_options *options,
    struct limits *was, struct limits *now)
{
    int err = postbag__limits_read(db, was);

    if (err != POSTBAG_OK)
        return err;
    *now = *was;
    now->max_rows = option(options->max_rows, was->max_rows);
    now->max_bytes = option(options->max_bytes, was->max_bytes);
    err = postbag__overflow_parse(options->overflow, now);
    return err == POSTBAG_OK ? is_set(db, now) : err;
}

/* Looked at again once nobody else can change it. */
int postbag__limits_take(struct db *db, const struct limit_options *options,
    struct limits *was, struct limits *now)
{
    int err = compare(db, options, was, now);

    if (err != 0)
        return err < 0 ? err : POSTBAG_OK;
    err = postbag__begin(db, DB_FULL);
    if (err != POSTBAG_OK)
        return err;
    err = compare(db, options, was, now);
    if (err == 0)
        err = postbag__limits_write(db, now, current_search);
    return postbag__db_end(db, err < 0 ? err : POSTBAG_OK);
}

int postbag__limits_set(struct db *db, const struct limits *l)
{
    const struct limit_options options = {
        .max_rows = l->max_rows == 0 ? POSTBAG__NO_LIMIT : l->max_rows,
        .max_bytes = l->max_bytes == 0 ? POSTBAG__NO_LIMIT : l->max_bytes,
        .overflow = overflow_of(l),
    };
    struct limits was;
    struct limits now;

    return postbag__limits_take(db, &options, &was, &now);
}
