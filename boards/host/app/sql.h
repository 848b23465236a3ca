/* SPDX-License-Identifier: MIT */
/*
 * SQLite wrappers that return Postbag's error codes, so that one `int err` serves
 * a whole transaction. A statement belongs to its connection, and so to one
 * thread.
 */
#ifndef DEMO_SQL_H
#define DEMO_SQL_H

#include <sqlite3.h>

/* Maps an SQLite result to POSTBAG_OK, EBUSY or ENOSPC. Any other error is logged
 * and becomes EIO. */
int sql_error(sqlite3 *db, int rc);
int sql_exec(sqlite3 *db, const char *sql);
/* The caller frees *out with sqlite3_finalize, which accepts NULL. */
int sql_prepare(sqlite3 *db, sqlite3_stmt **out, const char *sql);
/* Resets a statement that was stepped, and returns the result of that step. */
int sql_finish(sqlite3_stmt *s);

#endif
