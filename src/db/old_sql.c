/* SPDX-License-Identifier: MIT */
#include "db/old_sql.h"

#include <sqlite3.h>
#include <stdio.h>

#include "base/error.h"
#include "db/fault.h"

#define is_ready postbag__is_ready

int postbag__prepare(struct db *db, struct stmt *out, const char *sql)
{
    int err = postbag__stmt_open(db, out, sql);

    out->err = err;
    return err;
}

static struct stmt *stmt_at(void *base, size_t at)
{
    return (struct stmt *)(void *)((char *)base + at);
}

int postbag__prepare_all(
    struct db *db, void *base, const struct stmt_plan *plan, size_t count)
{
    return postbag__prepare_all_with(db, base, plan, count, NULL);
}

int postbag__prepare_all_with(struct db *db, void *base,
    const struct stmt_plan *plan, size_t count, sql_expand_fn *expand)
{
    int err = POSTBAG_OK;

    for (size_t i = 0; i < count && err == POSTBAG_OK; i++) {
        struct stmt *s = stmt_at(base, plan[i].at);

        *s = (struct stmt){.db = db, .shelved = plan[i].sql, .expand = expand};
        err = is_ready(s) ? POSTBAG_OK : s->err;
        (void)sqlite3_finalize(s->handle);
        s->handle = NULL;
        s->shelved = plan[i].sql;
    }
    return err;
}

void postbag__finalize_all(
    void *base, const struct stmt_plan *plan, size_t count)
{
    for (size_t i = 0; i < count; i++)
        postbag__finish(stmt_at(base, plan[i].at));
}

static void record_error(struct stmt *s, int rc)
{
    if (rc != SQLITE_OK)
        s->err = postbag__db_fault(s->db, rc);
}

void postbag__bind_i64(struct stmt *s, int index, int64_t value)
{
    if (is_ready(s))
        record_error(s, sqlite3_bind_int64(s->handle, index, value));
}

void postbag__bind_null(struct stmt *s, int index)
{
    if (is_ready(s))
        record_error(s, sqlite3_bind_null(s->handle, index));
}

void postbag__bind_text(struct stmt *s, int index, const char *text)
{
    if (is_ready(s))
        record_error(
            s, sqlite3_bind_text(s->handle, index, text, -1, SQLITE_STATIC));
}

/* SQLite takes a NULL pointer for NULL, also when the length is 0. */
static const void *not_null(const void *bytes)
{
    return bytes == NULL ? "" : bytes;
}

void postbag__bind_text_n(
    struct stmt *s, int index, const void *text, size_t len)
{
    if (is_ready(s))
        record_error(s, sqlite3_bind_text64(s->handle, index, not_null(text),
                            len, SQLITE_STATIC, SQLITE_UTF8));
}

void postbag__bind_blob(struct stmt *s, int index, const void *blob, size_t len)
{
    if (is_ready(s))
        record_error(s, sqlite3_bind_blob64(s->handle, index, not_null(blob),
                            len, SQLITE_STATIC));
}

void postbag__bind_column(struct stmt *s, int index, struct stmt *from, int col)
{
    if (is_ready(s))
        record_error(s, sqlite3_bind_value(s->handle, index,
                            sqlite3_column_value(from->handle, col)));
}

int postbag__only_row(struct stmt *s)
{
    int err = postbag__row(s);

    if (err == 1)
        return POSTBAG_OK;
    return err == POSTBAG_OK
               ? postbag__fail(&s->db->fault, POSTBAG_ENOTFOUND, "no such row")
               : err;
}

int postbag__run(struct stmt *s)
{
    int err;

    do
        err = postbag__row(s);
    while (err == 1);
    if (s->handle != NULL)
        (void)sqlite3_clear_bindings(s->handle);
    return err;
}

/* The error of a failed step comes again from reset; it is recorded. */
void postbag__reset(struct stmt *s)
{
    (void)sqlite3_reset(s->handle);
    s->err = POSTBAG_OK;
}

struct stmt *postbag__bind_all(struct stmt *s, ...)
{
    va_list args;
    int tag;

    va_start(args, s);
    for (int i = 1; (tag = va_arg(args, int)) != SQL_END; i++) {
        if (tag == SQL_ARG_INT) {
            postbag__bind_i64(s, i, va_arg(args, int64_t));
        } else if (tag == SQL_ARG_TEXT) {
            postbag__bind_text(s, i, va_arg(args, const char *));
        } else {
            const void *blob = va_arg(args, const void *);

            postbag__bind_blob(s, i, blob, va_arg(args, size_t));
        }
    }
    va_end(args);
    return s;
}

int postbag__prepare_insert(
    struct db *db, struct stmt *out, const char *table, int *columns_out)
{
    struct stmt s;
    int err = SQL_SELECT(db, &s,
        "SELECT 'INSERT INTO ' || ?1 || ' VALUES (' || group_concat('?')"
        " || ')', count(*) FROM pragma_table_info(?1)",
        SQL_TEXT(table));

    if (err == 1) {
        *columns_out = (int)postbag__col_i64(&s, 1);
        err = postbag__prepare(db, out, postbag__col_string(&s, 0));
    }
    postbag__finish(&s);
    return err;
}
