/* SPDX-License-Identifier: MIT */
/* Generates the SQL script that creates an outbox.  We create an outbox in memory
 * and read its schema back, so the definitions always match those that postbag_admin_init
 * creates. */
#include "base/error.h"
#include "postbag/admin.h"
#include "schema/meta_keys.h"
#include "schema/on_demand_sql.h"
#include "schema/schema.h"

/* The start of a query that returns the CREATE statements of our objects.  The query
 * adds IF NOT EXISTS to each, because SQLite does not store that clause. */
#define DEFINITIONS \
    "SELECT substr(sql, 1, instr(sql, name) - 1) || 'IF NOT EXISTS '" \
    " || substr(sql, instr(sql, name)) || ';'" \
    " FROM sqlite_schema WHERE sql NOT NULL AND "

struct output {
    struct db model;
    int (*each)(void *ctx, const char *sql);
    void *ctx;
    int stop; /* the callback's result */
};

/*
 * Passes each row of the query `s` to the callback, and finishes the query.  Each
 * row holds the text of one statement of the script.  `err` is the result of the
 * SQL_SELECT that started the query.  Returns 1 if the callback stopped the
 * iteration.
 */
static int emit(struct output *out, struct stmt *s, int err)
{
    for (; err == 1; err = postbag__row(s)) {
        out->stop = out->each(out->ctx, postbag__col_string(s, 0));
        if (out->stop != 0)
            break;
    }
    postbag__finish(s);
    return err;
}

/*
 * Emits a statement that stops the script if only some of Postbag's objects exist.
 * Without this check, the script's IF NOT EXISTS clauses would accept an
 * application's table that has one of our names.  And if only the table `outbox`
 * were missing, the script would create an empty one but keep the old cursors.
 *
 * RAISE works only in a trigger.  So the statement causes an error in another way:
 * it passes its error text to json_extract as an invalid path.
 */
static int emit_precondition(struct output *out)
{
    struct stmt s;
    int found = SQL_SELECT(&out->model, &s,
        "SELECT printf('SELECT json_extract(''{}'', ''postbag: run postbag"
        " init, because the database has no complete outbox,"
        " but has '' || names)"
        " FROM (SELECT sum(type <> ''view'') AS n, group_concat(name, '', '')"
        " FILTER (WHERE name = tbl_name) AS names FROM sqlite_master"
        " WHERE lower(name) IN (%s)) WHERE n < %d;',"
        " group_concat(quote(name), ', '), sum(type <> 'view'))"
        " FROM sqlite_schema WHERE sql NOT NULL");

    return emit(out, &s, found);
}

static int emit_definitions(struct output *out)
{
    struct stmt s;
    int found = SQL_SELECT(
        &out->model, &s, DEFINITIONS "name <> 'outbox_check' ORDER BY rowid");

    return emit(out, &s, found);
}

/* Emits the INSERTs for the initial rows.  Each has an effect only while
 * outbox_meta is empty, so that an existing outbox is not changed.  The INSERT
 * into outbox_meta must therefore come last, or it would disable the others. */
static int emit_first_rows(struct output *out)
{
    struct stmt s;
    int found = SQL_SELECT(&out->model, &s,
        "SELECT printf('INSERT INTO %s SELECT * FROM (VALUES %s)"
        " WHERE NOT EXISTS (SELECT 1 FROM outbox_meta);', column1, column2)"
        " FROM (VALUES ('outbox_sum', '(0, 0)'), ('inbox_sum(only)', '(1)'),"
        " ('outbox_dest(name)', '(''main'')'),"
        " ('outbox_cursor(dest, lane)', (SELECT group_concat("
        "  printf('(%Q, %d)', dest, lane), ', ') FROM outbox_cursor)),"
        " ('outbox_meta', (SELECT group_concat(printf('(%Q, %s)', key,"
        "  iif(key = '" META_STREAM "', 'randomblob(16)', quote(value))), ', ')"
        "  FROM outbox_meta)))");

    return emit(out, &s, found);
}

/* Emits the trigger outbox_check, which must be the script's last statement.
 * Django splits scripts into statements with sqlparse.  sqlparse does not find the
 * end of this trigger, and would treat any later statement as part of it. */
static int emit_check_trigger(struct output *out)
{
    struct stmt s;
    int found =
        SQL_SELECT(&out->model, &s, DEFINITIONS "name = 'outbox_check'");

    return emit(out, &s, found);
}

int postbag_admin_init_sql(uint32_t max_payload,
    int (*each)(void *ctx, const char *sql), void *ctx,
    struct postbag_fault *why)
{
    struct output out = {.each = each, .ctx = ctx};
    int err;

    if (each == NULL)
        return postbag__fail(why, POSTBAG_EINVAL, "admin: each is NULL");
    err = postbag__db_open(&out.model, ":memory:", DB_SCRATCH, DB_NORMAL, 0);
    if (err == POSTBAG_OK)
        err = postbag__schema_minimal(&out.model, max_payload);
    if (err == POSTBAG_OK)
        err = emit_precondition(&out);
    /* An outbox is complete without this table, so the precondition omits it.  The public SQL
     * statements read it, while the other added tables can wait for the relay. */
    if (err == POSTBAG_OK)
        err = postbag__exec(&out.model, CREATE_INBOX_ORIGIN);
    if (err == POSTBAG_OK)
        err = emit_definitions(&out);
    if (err == POSTBAG_OK)
        err = emit_first_rows(&out);
    if (err == POSTBAG_OK)
        err = emit_check_trigger(&out);
    postbag__db_close(&out.model);
    return err < 0 ? postbag__pass(why, &out.model.fault) : out.stop;
}
