/* SPDX-License-Identifier: MIT */
/*
 * Statements that are prepared, bound, run and finalized in one call:
 *
 *     err = POSTBAG__RUN(db, "DELETE FROM t WHERE dest = ?1 AND seq <= ?2",
 *         SQL_TEXT(dest), SQL_INT(seq));
 *
 * The arguments, at least one, are bound to ?1, ?2 and so on.  Texts and blobs
 * are not copied.  For SQL without parameters see postbag__exec and
 * postbag__query_i64.
 */
#ifndef POSTBAG_SRC_QUERY_H
#define POSTBAG_SRC_QUERY_H

#include <stdarg.h>

#include "db/db.h"

/* Each argument is passed as a tag and its value.  Unlike a cast, a compound
 * literal lets the compiler check the value's type. */
#define SQL_TAG_INT ((void *)1)
#define SQL_TAG_TEXT ((void *)2)
#define SQL_TAG_BLOB ((void *)3)
#define SQL_INT(value) SQL_TAG_INT, ((int64_t){(value)})
/* A NULL pointer binds NULL. */
#define SQL_TEXT(text) SQL_TAG_TEXT, ((const char *){(text)})
/* A NULL pointer binds an empty blob. */
#define SQL_BLOB(bytes, len) \
    SQL_TAG_BLOB, ((const void *){(bytes)}), (size_t)(len)

/* Runs the statement to its end. */
#define POSTBAG__RUN(db, sql, ...) postbag__run_once(db, sql, __VA_ARGS__, NULL)
/* Looks for a first row: 1, 0 if there is none, or an error.  If there is one
 * and `out` is not NULL, *out is its first column. */
#define POSTBAG__FIND(db, out, sql, ...) \
    postbag__find_once(db, out, sql, __VA_ARGS__, NULL)
/* The same where a row is expected: OK, ENOTFOUND or another error. */
#define POSTBAG__GET(db, out, sql, ...) \
    postbag__get_once(db, out, sql, __VA_ARGS__, NULL)
/* Prepares, binds and steps to the first row: 1, 0 or an error, as
 * postbag__row, which gives the next rows.  Finalize `s` in every case. */
#define POSTBAG__SELECT(db, s, sql, ...) \
    postbag__select(db, s, sql, __VA_ARGS__, NULL)
/* Binds the parameters of a prepared statement, and returns the statement. */
#define POSTBAG__BIND(s, ...) postbag__bind_all(s, __VA_ARGS__, NULL)

/* The arguments, if any, are followed by NULL. */
POSTBAG_CHECK int postbag__run_once(struct db *db, const char *sql, ...);
POSTBAG_CHECK int postbag__find_once(
    struct db *db, int64_t *out, const char *sql, ...);
POSTBAG_CHECK int postbag__get_once(
    struct db *db, int64_t *out, const char *sql, ...);
POSTBAG_CHECK int postbag__select(
    struct db *db, struct stmt *s, const char *sql, ...);
POSTBAG_CHECK int postbag__vrun_once(
    struct db *db, const char *sql, va_list args);
struct stmt *postbag__bind_all(struct stmt *s, ...);

/* Prepares an INSERT with one parameter for each column of one of our tables. */
POSTBAG_CHECK int postbag__prepare_insert(
    struct db *db, struct stmt *out, const char *table, int *columns_out);

#endif
