/* SPDX-License-Identifier: MIT */
/* TEMPORARY: the ways to run SQL that query.h replaces. */
#ifndef POSTBAG_SRC_DB_OLD_SQL_H
#define POSTBAG_SRC_DB_OLD_SQL_H

#include "db/query.h"

typedef void sql_expand_fn(char *sql, size_t size);

POSTBAG_CHECK int postbag__prepare(
    struct db *db, struct stmt *out, const char *sql);
/* One of the statements that are members of a struct. */
struct stmt_plan {
    size_t at; /* offsetof */
    const char *sql;
};
/* Checks that each statement compiles, then frees it until its first use: most
 * are rarely needed, and together they take 400 KiB. */
POSTBAG_CHECK int postbag__prepare_all(
    struct db *db, void *base, const struct stmt_plan *plan, size_t count);
POSTBAG_CHECK int postbag__prepare_all_with(struct db *db, void *base,
    const struct stmt_plan *plan, size_t count, sql_expand_fn *expand);
void postbag__finalize_all(
    void *base, const struct stmt_plan *plan, size_t count);
void postbag__bind_i64(struct stmt *s, int index, int64_t value);
void postbag__bind_null(struct stmt *s, int index);
/* Borrowed until the statement is reset; NULL binds NULL. */
void postbag__bind_text(struct stmt *s, int index, const char *text);
void postbag__bind_text_n(
    struct stmt *s, int index, const void *text, size_t len);
void postbag__bind_blob(
    struct stmt *s, int index, const void *blob, size_t len);
/* Binds a column of the current row of `from`, whatever its type. */
void postbag__bind_column(
    struct stmt *s, int index, struct stmt *from, int col);
/* Steps to a row that must exist; the caller resets after OK.  ENOTFOUND if
 * there is none. */
POSTBAG_CHECK int postbag__only_row(struct stmt *s);
/* Run to the end, reset, forget the bindings. */
POSTBAG_CHECK int postbag__run(struct stmt *s);
void postbag__reset(struct stmt *s);
/* Returns 1 if there is a row, 0 or an error, and resets. */
static inline int postbag__has_row(struct stmt *s)
{
    int found = postbag__row(s);

    postbag__reset(s);
    return found;
}
#define POSTBAG__BIND(s, ...) postbag__bind_all(s, __VA_ARGS__, SQL_END)
struct stmt *postbag__bind_all(struct stmt *s, ...);
POSTBAG_CHECK int postbag__prepare_insert(
    struct db *db, struct stmt *out, const char *table, int *columns_out);

#endif
