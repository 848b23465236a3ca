/* SPDX-License-Identifier: MIT */
/*
 * Macros that run an SQL statement.  One call binds the arguments, runs the
 * statement, reads its result and resets it:
 *
 *     found = SQL_FIND(db, "SELECT seq, n FROM t WHERE dest = ?1 AND n > ?2",
 *         SQL_TEXT(dest), SQL_INT(least), SQL_TO(&seq), SQL_TO(&n));
 *
 * The arguments after the SQL text are bound to ?1, ?2 and so on.  The connection
 * compiles each text at its first use, and caches the statement (statement.h).
 *
 * Write the SQL text as a string literal in the call.  The test lint_sql then
 * checks that it compiles, and that each parameter has an argument.
 */
#ifndef POSTBAG_SRC_DB_QUERY_H
#define POSTBAG_SRC_DB_QUERY_H

#include <stdarg.h>

#include "db/statement.h"

/* SQL_RUN(db, text, arguments...) runs a statement to its end.  Returns POSTBAG_OK
 * or an error. */
#define SQL_RUN(db, ...) postbag__sql_run(db, __VA_ARGS__, SQL_END)

/* SQL_FIND(db, text, arguments..., SQL_TO(&a), ...) reads the first row of a query
 * into the SQL_TO variables.  Returns 1, 0 if there is no row, or an error. */
#define SQL_FIND(db, ...) postbag__sql_find(db, __VA_ARGS__, SQL_END)
/* Like SQL_FIND, for a row that must exist.  Returns POSTBAG_OK, POSTBAG_ENOTFOUND
 * or another error. */
#define SQL_GET(db, ...) \
    postbag__sql_require(db, SQL_FIND(db, __VA_ARGS__), "no such row")

/*
 * SQL_SELECT reads several rows, or columns that are not integers.  It steps to
 * the first row, and returns 1, 0 if there is no row, or an error.  The caller
 * must always finish the statement.
 *
 *     struct stmt s;
 *     int err = SQL_SELECT(db, &s, "SELECT name FROM t");
 *
 *     for (; err == 1; err = postbag__row(&s))
 *         use(postbag__col_text(&s, 0));
 *     postbag__finish(&s);
 */
#define SQL_SELECT(db, s, ...) postbag__sql_select(db, s, __VA_ARGS__, SQL_END)
/* Like SQL_SELECT, for a row that must exist.  Returns POSTBAG_OK,
 * POSTBAG_ENOTFOUND or another error. */
#define SQL_GET_ROW(db, s, ...) \
    postbag__sql_require(db, SQL_SELECT(db, s, __VA_ARGS__), "no such row")

/* Finishes `s`, for a query in which a missing row is no error.  Returns `found`
 * if that is an error, and otherwise POSTBAG_OK. */
POSTBAG_CHECK int postbag__sql_end(struct stmt *s, int found);

/* Turns the result 1 of a query into OK, and 0 into ENOTFOUND with this text. */
POSTBAG_CHECK int postbag__sql_require(
    struct db *db, int found, const char *text);

/* ---- arguments ---- */

/* Texts and blobs are not copied, so they must stay valid until the statement
 * ends.  The macros use compound literals instead of casts, so that the compiler
 * checks each value's type. */
#define SQL_INT(value) SQL_ARG_INT, ((int64_t){(value)})
/* A NULL pointer binds NULL. */
#define SQL_TEXT(text) SQL_ARG_TEXT, ((const char *){(text)})
/* In the next three macros, a NULL pointer binds an empty value. */
#define SQL_BLOB(bytes, len) SQL_SIZED(SQL_ARG_BLOB, bytes, len)
#define SQL_TEXT_N(bytes, len) SQL_SIZED(SQL_ARG_TEXT_N, bytes, len)
#define SQL_TEXT_OR_BLOB(is_text, bytes, len) \
    SQL_SIZED((is_text) ? SQL_ARG_TEXT_N : SQL_ARG_BLOB, bytes, len)
/* The next two macros bind NULL unless is_set is true.  They evaluate is_set more
 * than once. */
#define SQL_INT_IF(is_set, value) \
    (is_set) ? SQL_ARG_INT : SQL_ARG_NO_INT, ((int64_t){(is_set) ? (value) : 0})
#define SQL_BLOB_IF(is_set, bytes, len) \
    SQL_SIZED((is_set) ? SQL_ARG_BLOB : SQL_ARG_NO_BLOB, \
        (is_set) ? (bytes) : NULL, (is_set) ? (len) : 0)
/* Binds `count` columns from the current row of the statement `from` to the next
 * `count` parameters.  `first` is the index of the first column.  The columns may
 * have any type. */
#define SQL_COLUMNS(from, first, count) \
    SQL_ARG_COLUMNS, ((struct stmt *){(from)}), (int)(first), (int)(count)
/*
 * Names the variable that receives the next column of the result row.  List each
 * SQL_TO after all bound arguments.  A NULL column is read as 0.  If the query
 * returns no row, the variable stays unchanged.
 */
#define SQL_TO(place) SQL_ARG_TO, ((int64_t *){(place)})

/* ---- behind the macros ---- */

/* The SQL_* macros pass each argument as one of these tags, followed by its
 * values. */
enum sql_arg {
    SQL_END,
    SQL_ARG_TO,
    SQL_ARG_INT,
    SQL_ARG_NO_INT,
    SQL_ARG_TEXT,
    SQL_ARG_TEXT_N,
    SQL_ARG_BLOB,
    SQL_ARG_NO_BLOB,
    SQL_ARG_COLUMNS
};
#define SQL_SIZED(kind, bytes, len) \
    (kind), ((const void *){(bytes)}), (size_t)(len)

POSTBAG_CHECK int postbag__sql_run(struct db *db, const char *sql, ...);
POSTBAG_CHECK int postbag__sql_vrun(
    struct db *db, const char *sql, va_list *args);
POSTBAG_CHECK int postbag__sql_find(struct db *db, const char *sql, ...);
POSTBAG_CHECK int postbag__sql_select(
    struct db *db, struct stmt *s, const char *sql, ...);

#endif
