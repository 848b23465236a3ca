/* SPDX-License-Identifier: MIT */
/*
 * Runs SQL statements, and caches the compiled ones for each connection.  The
 * functions that start a statement are in query.h.
 *
 * A cached statement is reused only if the SQL text has the same content and
 * the same address as before.  When the cache is full, the least recently used
 * statement is freed.
 *
 * The cache has only idle statements, which are reset and have no bindings.  A
 * statement is taken out while it runs, so two statements with the same text can
 * run at once.
 */
#ifndef POSTBAG_SRC_DB_STATEMENT_H
#define POSTBAG_SRC_DB_STATEMENT_H

#include "db/handle.h"

/* A running statement. A zeroed struct is valid, and means that none is running. */
struct stmt {
    struct db *db;
    struct sqlite3_stmt *handle;
    uintptr_t address; /* the address of its SQL text, for the cache */
    int has_bindings;
};

/* Steps to the next row.  Returns 1 for a row, 0 at the end, or an error. */
POSTBAG_CHECK int postbag__row(struct stmt *s);
/* Ends the statement and returns it to the cache.  Harmless if it is not
 * running. */
void postbag__finish(struct stmt *s);

/* Columns of the current row, from 0.  Texts and blobs are valid until the next
 * row or postbag__finish. */
int64_t postbag__col_i64(struct stmt *s, int col);
int postbag__col_is_null(struct stmt *s, int col);
int postbag__col_is_text(struct stmt *s, int col);
/*
 * Returns whether the column's type is in `types`, a string of the letters i
 * (integer), r (real), t (text), b (blob) and n (NULL).
 */
int postbag__col_is(struct stmt *s, int col, const char *types);
/* Returns NULL if the column is NULL. */
const char *postbag__col_text(struct stmt *s, int col);
/* Returns "" for NULL, which a corrupt row can hold even in a NOT NULL column. */
const char *postbag__col_string(struct stmt *s, int col);
/* Bytes of a text or blob; *len_out is 0 for NULL. */
const void *postbag__col_bytes(struct stmt *s, int col, size_t *len_out);
/* Copies the column to `out` and returns 1 if it has exactly `size` bytes.
 * Otherwise returns 0, and `out` stays unchanged. */
int postbag__col_copy(struct stmt *s, int col, void *out, size_t size);

/* Runs a script without parameters, such as DDL or a PRAGMA that sets a value.
 * Nothing is cached. */
POSTBAG_CHECK int postbag__exec(struct db *db, const char *sql);
/* Runs the scripts in order, and stops at the first that fails. */
POSTBAG_CHECK int postbag__exec_all(
    struct db *db, const char *const *sql, size_t count);
#define POSTBAG__EXEC_ALL(db, list) \
    postbag__exec_all(db, list, sizeof(list) / sizeof((list)[0]))
/* Puts a statement into the cache before its first use. */
POSTBAG_CHECK int postbag__precompile(struct db *db, const char *sql);
/* Checks that `sql` compiles, without running it and without using the cache.
 * Success shows that the SQL and the schema are sound.  So if the same SQL
 * fails later when it runs, the caller can blame a damaged row. */
POSTBAG_CHECK int postbag__check_compiles(struct db *db, const char *sql);
/* Returns 1 if the table in "main" has this column, according to the schema that
 * the connection last loaded. */
int postbag__has_column(struct db *db, const char *table, const char *column);
int64_t postbag__changes(struct db *db);
int64_t postbag__last_rowid(struct db *db);

/* Resets all active statements and returns their number.  Call this after a command
 * handler.  If the handler has left a statement active, the connection would
 * otherwise keep reading an old snapshot. */
int postbag__reset_all(struct db *db);

/* ---- for src/db ---- */

/* Takes the statement from the cache, or compiles it. */
POSTBAG_CHECK int postbag__stmt_open(
    struct db *db, struct stmt *out, const char *sql);
/* Frees the cached statements.  SQLite cannot close a connection that still has
 * statements. */
void postbag__stmt_cache_clear(struct db *db);

#endif
