/* SPDX-License-Identifier: MIT */
/* The SQL that creates an outbox.  It is derived from a new outbox in memory,
 * so it cannot differ from what postbag_admin_init creates. */
#include "base/error.h"
#include "postbag/admin.h"
#include "schema/schema.h"

/* SQLite stores a definition without its IF NOT EXISTS. */
#define DEFINITIONS \
    "SELECT substr(sql, 1, instr(sql, name) - 1) || 'IF NOT EXISTS '" \
    " || substr(sql, instr(sql, name)) || ';'" \
    " FROM sqlite_schema WHERE sql NOT NULL AND "

/* Each row of these queries is one statement. */
static const char *const queries[] = {
    /* IF NOT EXISTS would accept the application's table of the same name, or
       pair a new log with old cursors.  RAISE works only in a trigger, so the
       error text is passed as an invalid JSON path. */
    "SELECT printf('SELECT json_extract(''{}'', ''postbag: run postbag init,"
    " because the database has no complete outbox, but has '' || names)"
    " FROM (SELECT sum(type <> ''view'') AS n, group_concat(name, '', '')"
    " FILTER (WHERE name = tbl_name) AS names FROM sqlite_master"
    " WHERE lower(name) IN (%s)) WHERE n < %d;',"
    " group_concat(quote(name), ', '), sum(type <> 'view'))"
    " FROM sqlite_schema WHERE sql NOT NULL",

    DEFINITIONS "name <> 'outbox_check' ORDER BY rowid",

    /* the first rows; outbox_meta is last, and empty until then */
    "SELECT printf('INSERT INTO %s SELECT * FROM (VALUES %s)"
    " WHERE NOT EXISTS (SELECT 1 FROM outbox_meta);', column1, column2)"
    " FROM (VALUES ('outbox_sum', '(0, 0)'), ('inbox_sum(only)', '(1)'),"
    " ('outbox_dest(name)', '(''main'')'),"
    " ('outbox_cursor(dest, lane)', (SELECT group_concat("
    "  printf('(%Q, %d)', dest, lane), ', ') FROM outbox_cursor)),"
    " ('outbox_meta', (SELECT group_concat(printf('(%Q, %s)', key,"
    "  iif(key = 'stream', 'randomblob(16)', quote(value))), ', ')"
    "  FROM outbox_meta)))",

    /* last, because Django's splitter (sqlparse) does not find its end */
    DEFINITIONS "name = 'outbox_check'",
};

int postbag_admin_init_sql(uint32_t max_payload,
    int (*each)(void *ctx, const char *sql), void *ctx,
    struct postbag_fault *why)
{
    const size_t count = sizeof(queries) / sizeof(queries[0]);
    struct db model;
    int stop = 0;
    int err;

    if (each == NULL)
        return postbag__fail(why, POSTBAG_EINVAL, "admin: each is NULL");
    err = postbag__db_open(&model, ":memory:", DB_SCRATCH, DB_NORMAL, 0);
    if (err == POSTBAG_OK)
        err = postbag__schema_ensure(&model, max_payload);
    for (size_t i = 0; i < count && err == POSTBAG_OK && stop == 0; i++) {
        struct stmt s;

        err = SQL_SELECT(&model, &s, queries[i]);
        while (err == 1 && (stop = each(ctx, postbag__col_string(&s, 0))) == 0)
            err = postbag__row(&s);
        postbag__finish(&s);
    }
    postbag__db_close(&model);
    return err < 0 ? postbag__pass(why, &model.fault) : stop;
}
