/* SPDX-License-Identifier: MIT */
/*
 * A database file in its own temporary folder, and helpers that run plain SQL
 * on it as an application would. Any error here fails the test.
 */
#ifndef POSTBAG_TEST_TEMPDB_H
#define POSTBAG_TEST_TEMPDB_H

#include <stddef.h>
#include <stdint.h>

struct sqlite3;

struct tempdb {
    char folder[96];
    char path[128];
    struct sqlite3 *app; /* the application's connection, or NULL */
};

/* Creates an empty folder. The database file does not exist yet. */
void tempdb_make(struct tempdb *t);
/* Creates the folder and a database with Postbag's tables. */
void tempdb_make_tables(struct tempdb *t);
/* Like tempdb_make_tables, and also opens the connection `app`. */
void tempdb_make_outbox(struct tempdb *t);
/* Closes the connection t->app, and removes the folder with all its files. */
void tempdb_remove(struct tempdb *t);

/*
 * Opens another connection, in WAL mode and with a busy timeout of 2 s. Creates
 * the file if it is missing. The caller closes the connection.
 */
struct sqlite3 *tempdb_connect(const struct tempdb *t);

#define PRINTF_LIKE(text, first) __attribute__((format(printf, text, first)))

/* Run statements that must succeed. */
void sql_run(struct sqlite3 *db, const char *format, ...) PRINTF_LIKE(2, 3);
/*
 * Runs a statement `count` times, or until it fails, and returns the number of
 * successful runs. It compiles the statement only once, which saves
 * milliseconds per run with the outbox's triggers.
 */
int sql_repeat(struct sqlite3 *db, int count, const char *sql);
/* Returns the result of a query, which must be exactly one integer. */
int64_t sql_get(struct sqlite3 *db, const char *format, ...) PRINTF_LIKE(2, 3);
/*
 * Returns all rows of a query as text, such as "1|a 2|b". The text is valid
 * until the next call.
 */
const char *sql_text(struct sqlite3 *db, const char *format, ...)
    PRINTF_LIKE(2, 3);
/* Asserts that a statement fails with an error message that contains `part`. */
void sql_fails(struct sqlite3 *db, const char *part, const char *format, ...)
    PRINTF_LIKE(3, 4);

#endif
