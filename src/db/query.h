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

#include "db/db.h"

struct sql_arg {
    enum { SQL_ARG_END, SQL_ARG_INT, SQL_ARG_TEXT, SQL_ARG_BLOB } type;
    int64_t number; /* the integer, or the length of the blob */
    const char *text;
    const void *blob;
};

/* clang-format off */
#define SQL_INT(value) {SQL_ARG_INT, (value), NULL, NULL}
/* A NULL pointer binds NULL. */
#define SQL_TEXT(text) {SQL_ARG_TEXT, 0, (text), NULL}
/* A NULL pointer binds an empty blob. */
#define SQL_BLOB(bytes, len) {SQL_ARG_BLOB, (int64_t)(len), NULL, (bytes)}
#define SQL_ARGS(...) \
    ((const struct sql_arg[]){__VA_ARGS__, {SQL_ARG_END, 0, NULL, NULL}})
/* clang-format on */

/* Runs the statement to its end. */
#define POSTBAG__RUN(db, sql, ...) \
    postbag__run_once(db, sql, SQL_ARGS(__VA_ARGS__))
/* Looks for a first row: 1, 0 if there is none, or an error.  If there is one
 * and `out` is not NULL, *out is its first column. */
#define POSTBAG__FIND(db, out, sql, ...) \
    postbag__find_once(db, out, sql, SQL_ARGS(__VA_ARGS__))
/* The same where a row is expected: OK, ENOTFOUND or another error. */
#define POSTBAG__GET(db, out, sql, ...) \
    postbag__get_once(db, out, sql, SQL_ARGS(__VA_ARGS__))
/* Prepares, binds and steps to the first row: 1, 0 or an error, as
 * postbag__row, which gives the next rows.  Finalize `s` in every case. */
#define POSTBAG__SELECT(db, s, sql, ...) \
    postbag__select(db, s, sql, SQL_ARGS(__VA_ARGS__))
/* Binds the parameters of a prepared statement, and returns the statement. */
#define POSTBAG__BIND(s, ...) postbag__bind_all(s, SQL_ARGS(__VA_ARGS__))

/* `args` ends with SQL_ARG_END, or is NULL for none. */
POSTBAG_CHECK int postbag__run_once(
    struct db *db, const char *sql, const struct sql_arg *args);
POSTBAG_CHECK int postbag__find_once(
    struct db *db, int64_t *out, const char *sql, const struct sql_arg *args);
POSTBAG_CHECK int postbag__get_once(
    struct db *db, int64_t *out, const char *sql, const struct sql_arg *args);
POSTBAG_CHECK int postbag__select(
    struct db *db, struct stmt *s, const char *sql, const struct sql_arg *args);
struct stmt *postbag__bind_all(struct stmt *s, const struct sql_arg *args);

/* Prepares an INSERT with one parameter for each column of one of our tables. */
POSTBAG_CHECK int postbag__prepare_insert(
    struct db *db, struct stmt *out, const char *table, int *columns_out);

#endif
