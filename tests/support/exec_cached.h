/* SPDX-License-Identifier: MIT */
/*
 * Runs SQL like sqlite3_exec, but compiles each form of INSERT INTO outbox only
 * once per connection. With the outbox's triggers, compiling takes 2 ms, which is
 * far longer than running. The literals become parameters for that.
 */
#ifndef POSTBAG_TEST_EXEC_CACHED_H
#define POSTBAG_TEST_EXEC_CACHED_H

#include <ctype.h>
#include <sqlite3.h>
#include <stdlib.h>
#include <string.h>

#define CACHED_MARK "/* cached */"

/* Returns the end of the quoted text, the word or the single character at `at`. A
 * word includes a fraction, or the digits of a blob. */
static inline const char *cached_token_end(const char *at)
{
    const char *end = at;

    while (isalnum((unsigned char)*end) || *end == '_' || *end == '.')
        end++;
    while (*end == '\'' && strchr(end + 1, '\'') != NULL)
        end = strchr(end + 1, '\'') + 1;
    return end == at ? at + 1 : end;
}

/* A text with a quote in it, or a number that may overflow, stays in the SQL. */
static inline int cached_is_literal(const char *at, size_t size)
{
    if (*at == '\'')
        return size >= 2 && memchr(at + 1, '\'', size - 2) == NULL;
    return size <= 18 && strspn(at, "0123456789") == size;
}

/* Returns `sql` with parameters for its literals. The caller frees that. */
static inline char *cached_form(const char *sql)
{
    sqlite3_str *form = sqlite3_str_new(NULL);

    sqlite3_str_appendall(form, CACHED_MARK);
    for (const char *end; *sql != '\0'; sql = end) {
        end = cached_token_end(sql);
        if (cached_is_literal(sql, (size_t)(end - sql)))
            sqlite3_str_appendall(form, "?");
        else
            sqlite3_str_append(form, sql, (int)(end - sql));
    }
    return sqlite3_str_finish(form);
}

static inline int cached_bind(sqlite3_stmt *statement, const char *sql)
{
    int index = 0;
    int rc = SQLITE_OK;

    for (const char *end; rc == SQLITE_OK && *sql != '\0'; sql = end) {
        end = cached_token_end(sql);
        if (!cached_is_literal(sql, (size_t)(end - sql)))
            continue;
        index++;
        if (*sql == '\'')
            rc = sqlite3_bind_text(statement, index, sql + 1,
                (int)(end - sql - 2), SQLITE_TRANSIENT);
        else
            rc = sqlite3_bind_int64(statement, index, strtoll(sql, NULL, 10));
    }
    return rc;
}

/* Returns a statement of `db` whose SQL begins with `size` bytes of `sql`. */
static inline sqlite3_stmt *cached_find(
    sqlite3 *db, const char *sql, size_t size)
{
    sqlite3_stmt *each = NULL;

    while ((each = sqlite3_next_stmt(db, each)) != NULL) {
        const char *its = sqlite3_sql(each);

        if (its != NULL && strncmp(its, sql, size) == 0)
            break;
    }
    return each;
}

/* SQLite calls this at the start of sqlite3_close, which a statement would fail. */
static inline int cached_finalize(unsigned event, void *ctx, void *db, void *x)
{
    sqlite3_stmt *each;

    (void)event;
    (void)ctx;
    (void)x;
    while ((each = cached_find(db, CACHED_MARK, strlen(CACHED_MARK))) != NULL)
        sqlite3_finalize(each);
    return 0;
}

/* This may replace the connection's trace callback. */
static inline int exec_cached(sqlite3 *db, const char *sql)
{
    static const char start[] = "INSERT INTO outbox(";
    sqlite3_stmt *statement;
    char *form;
    int rc = SQLITE_OK;

    /* The number in ORDER BY 1 is no literal. */
    if (strncmp(sql, start, strlen(start)) != 0 || strpbrk(sql, ";?") != NULL ||
        strstr(sql, " BY ") != NULL)
        return sqlite3_exec(db, sql, NULL, NULL, NULL);
    form = cached_form(sql);
    if (form == NULL)
        return SQLITE_NOMEM;
    statement = cached_find(db, form, strlen(form) + 1);
    if (statement == NULL) {
        sqlite3_trace_v2(db, SQLITE_TRACE_CLOSE, cached_finalize, NULL);
        rc = sqlite3_prepare_v2(db, form, -1, &statement, NULL);
    }
    sqlite3_free(form);
    if (rc == SQLITE_OK)
        rc = cached_bind(statement, sql);
    if (rc != SQLITE_OK)
        return rc;
    while (sqlite3_step(statement) == SQLITE_ROW)
        continue;
    return sqlite3_reset(statement);
}

#endif
