/* SPDX-License-Identifier: MIT */
/* This is separate from statement.c, so that a test can wrap that file's
 * functions at link time and make each statement fail. */
#include "db/query.h"

#include <sqlite3.h>

#include "base/error.h"
#include "db/fault.h"

static int bind_sized(sqlite3_stmt *to, int index, int kind, va_list *args)
{
    const void *bytes = va_arg(*args, const void *);
    size_t len = va_arg(*args, size_t);

    if (kind == SQL_ARG_NO_BLOB)
        return SQLITE_OK;
    if (bytes == NULL) /* for a NULL pointer, SQLite would bind SQL NULL */
        bytes = "";
    if (kind == SQL_ARG_BLOB)
        return sqlite3_bind_blob64(to, index, bytes, len, SQLITE_STATIC);
    return sqlite3_bind_text64(
        to, index, bytes, len, SQLITE_STATIC, SQLITE_UTF8);
}

static int bind_columns(sqlite3_stmt *to, int *index, va_list *args)
{
    const struct stmt *from = va_arg(*args, struct stmt *);
    int first = va_arg(*args, int);
    int count = va_arg(*args, int);
    int rc = SQLITE_OK;

    for (int i = first; i < first + count && rc == SQLITE_OK; i++)
        rc = sqlite3_bind_value(
            to, ++*index, sqlite3_column_value(from->handle, i));
    return rc;
}

/* Binds one argument to the parameter after *index, and advances *index.  A
 * parameter that gets no value stays NULL. */
static int bind_argument(sqlite3_stmt *to, int *index, int kind, va_list *args)
{
    if (kind == SQL_ARG_COLUMNS)
        return bind_columns(to, index, args);
    ++*index;
    if (kind == SQL_ARG_INT || kind == SQL_ARG_NO_INT) {
        int64_t value = va_arg(*args, int64_t);

        return kind == SQL_ARG_NO_INT ? SQLITE_OK
                                      : sqlite3_bind_int64(to, *index, value);
    }
    if (kind == SQL_ARG_TEXT) {
        const char *text = va_arg(*args, const char *);

        return text == NULL
                   ? SQLITE_OK
                   : sqlite3_bind_text(to, *index, text, -1, SQLITE_STATIC);
    }
    return bind_sized(to, *index, kind, args);
}

/* Opens the statement, binds its arguments, steps to the first row and fills the
 * SQL_TO variables.  Returns 1, 0 if there is no row, or an error. */
static int start(struct db *db, struct stmt *s, const char *sql, va_list *args)
{
    int err = postbag__stmt_open(db, s, sql);
    int index = 0;
    int kind;

    if (err != POSTBAG_OK)
        return err;
    while ((kind = va_arg(*args, int)) != SQL_END && kind != SQL_ARG_TO) {
        int rc = bind_argument(s->handle, &index, kind, args);

        s->has_bindings = 1;
        if (rc != SQLITE_OK)
            return postbag__db_fault(db, rc);
    }
    err = postbag__row(s);
    for (int i = 0; err == 1 && kind == SQL_ARG_TO; kind = va_arg(*args, int))
        *va_arg(*args, int64_t *) = postbag__col_i64(s, i++);
    return err;
}

int postbag__sql_vrun(struct db *db, const char *sql, va_list *args)
{
    struct stmt s;
    int err = start(db, &s, sql, args);

    while (err == 1)
        err = postbag__row(&s);
    postbag__finish(&s);
    return err;
}

int postbag__sql_run(struct db *db, const char *sql, ...)
{
    va_list args;
    int err;

    va_start(args, sql);
    err = postbag__sql_vrun(db, sql, &args);
    va_end(args);
    return err;
}

int postbag__sql_find(struct db *db, const char *sql, ...)
{
    struct stmt s;
    va_list args;
    int found;

    va_start(args, sql);
    found = start(db, &s, sql, &args);
    va_end(args);
    postbag__finish(&s);
    return found;
}

int postbag__sql_select(struct db *db, struct stmt *s, const char *sql, ...)
{
    va_list args;
    int found;

    va_start(args, sql);
    found = start(db, s, sql, &args);
    va_end(args);
    return found;
}

int postbag__sql_end(struct stmt *s, int found)
{
    postbag__finish(s);
    return found < 0 ? found : POSTBAG_OK;
}

int postbag__sql_require(struct db *db, int found, const char *text)
{
    if (found == 0)
        return postbag__fail(&db->fault, POSTBAG_ENOTFOUND, "%s", text);
    return found == 1 ? POSTBAG_OK : found;
}
