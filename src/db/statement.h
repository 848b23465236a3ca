/* SPDX-License-Identifier: MIT */
/*
 * Prepared statements and transactions.  A statement keeps its first error:
 * later binds do nothing, and postbag__run or postbag__row returns it.  Column
 * texts and blobs are valid until the next row, reset or run.
 */
#ifndef POSTBAG_SRC_DB_STATEMENT_H
#define POSTBAG_SRC_DB_STATEMENT_H

#include "db/handle.h"

/* Completes an SQL text in place. */
typedef void sql_expand_fn(char *sql, size_t size);

struct stmt {
    struct db *db;
    struct sqlite3_stmt *handle;
    const char *shelved; /* the SQL, until the statement is first used */
    int err;
    sql_expand_fn *expand; /* for `shelved`, or NULL */
};

POSTBAG_CHECK int postbag__prepare(
    struct db *db, struct stmt *out, const char *sql);
void postbag__finalize(struct stmt *s);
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
/* Returns 1 for a row.  At the end (0) or on an error it resets. */
POSTBAG_CHECK int postbag__row(struct stmt *s);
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
int64_t postbag__col_i64(struct stmt *s, int col);
int postbag__col_is_null(struct stmt *s, int col);
int postbag__col_is_text(struct stmt *s, int col);
/* Is its type one of these?  i, r, t, b, n: integer, real, text, blob, NULL. */
int postbag__col_is(struct stmt *s, int col, const char *types);
/* NULL for NULL */
const char *postbag__col_text(struct stmt *s, int col);
/* "" for NULL, which a corrupt row can hold even in a NOT NULL column. */
const char *postbag__col_string(struct stmt *s, int col);
/* Bytes of a text or blob; *len_out is 0 for NULL. */
const void *postbag__col_bytes(struct stmt *s, int col, size_t *len_out);

/* Resets all active statements and returns their number.  A statement that a
 * handler left active would hold the connection on an old snapshot. */
int postbag__reset_all(struct db *db);

/* A single integer: OK, ENOTFOUND (no row), or an error. */
POSTBAG_CHECK int postbag__query_i64(
    struct db *db, const char *sql, int64_t *out);
POSTBAG_CHECK int postbag__exec(struct db *db, const char *sql);
/* One after the other, up to the first that fails. */
POSTBAG_CHECK int postbag__exec_all(
    struct db *db, const char *const *sql, size_t count);
#define POSTBAG__EXEC_ALL(db, list) \
    postbag__exec_all(db, list, sizeof(list) / sizeof((list)[0]))
/* By the schema of "main" as the last statement saw it. */
int postbag__has_column(struct db *db, const char *table, const char *column);
int64_t postbag__changes(struct db *db);
int64_t postbag__last_rowid(struct db *db);

/* Transactions are always IMMEDIATE.  A failed commit has rolled back, except
 * that after EIO the outcome is unknown.  Either way the transaction is
 * over. */
POSTBAG_CHECK int postbag__begin(struct db *db, enum db_sync sync);
POSTBAG_CHECK int postbag__commit(struct db *db);
void postbag__rollback(struct db *db);
/* Commits if err is POSTBAG_OK; else rolls back and returns err. */
POSTBAG_CHECK int postbag__db_end(struct db *db, int err);
/* Prepares ROLLBACK, so that it works without memory.  Done by open.  Repeat it
 * after DDL, an authorizer or sqlite3_db_config, which expire statements. */
POSTBAG_CHECK int postbag__rollback_prepare(struct db *db);
int postbag__in_transaction(const struct db *db);

/* While *denied is not 0, refuses BEGIN, COMMIT, ROLLBACK, SAVEPOINT, ATTACH
 * and lasting PRAGMAs, and lets nothing commit.  `denied` is borrowed until
 * close. */
void postbag__deny_transactions(struct db *db, const int *denied);
/* Newer SQLite versions run quick_check over a whole STRICT table, under the
 * write lock, when a column is added.  That is pointless for a nullable column
 * without a default.  Replaces the authorizer of the function above. */
void postbag__skip_table_checks(struct db *db, int is_on);

#endif
