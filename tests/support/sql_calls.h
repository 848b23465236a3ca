/* SPDX-License-Identifier: MIT */
/*
 * Takes the place of the functions of src/db that run SQL: in the one program
 * that includes this, which the linker must be told of (postbag_wrap_sql of
 * tests/CMakeLists.txt), and which says what becomes of each call.
 */
#ifndef POSTBAG_TESTS_SQL_CALLS_H
#define POSTBAG_TESTS_SQL_CALLS_H

#include <sqlite3.h>
#include <string.h>

#include "db/db.h"

int __real_postbag__stmt_open(struct db *db, struct stmt *out, const char *sql);
int __real_postbag__row(struct stmt *s);
int __real_postbag__exec(struct db *db, const char *sql);
int __real_postbag__begin(struct db *db, enum db_sync sync);
int __real_postbag__commit(struct db *db);
int __real_postbag__db_end(struct db *db, int err);
int __wrap_postbag__stmt_open(struct db *db, struct stmt *out, const char *sql);
int __wrap_postbag__row(struct stmt *s);
int __wrap_postbag__exec(struct db *db, const char *sql);
int __wrap_postbag__begin(struct db *db, enum db_sync sync);
int __wrap_postbag__commit(struct db *db);
int __wrap_postbag__db_end(struct db *db, int err);

/* The program's: POSTBAG_OK, or the error of this call, which it leaves in the
 * fault of db.  caller: where in the code it is made. */
static int sql_call(struct db *db, const char *sql, const void *caller);

/* BEGIN and COMMIT count once, with their real caller. */
static _Thread_local int is_counted;

#define SQL_CALL(db, sql) \
    (is_counted ? POSTBAG_OK \
                : sql_call((db), (sql), __builtin_return_address(0)))
#define COUNTED(call) (is_counted = 1, err = (call), is_counted = 0, err)

int __wrap_postbag__stmt_open(struct db *db, struct stmt *out, const char *sql)
{
    int err = SQL_CALL(db, sql);

    if (err == POSTBAG_OK)
        return __real_postbag__stmt_open(db, out, sql);
    memset(out, 0, sizeof(*out));
    return err;
}

int __wrap_postbag__row(struct stmt *s)
{
    int err = SQL_CALL(s->db, sqlite3_sql(s->handle));

    return err == POSTBAG_OK ? __real_postbag__row(s) : err;
}

int __wrap_postbag__exec(struct db *db, const char *sql)
{
    int err = SQL_CALL(db, sql);

    return err == POSTBAG_OK ? __real_postbag__exec(db, sql) : err;
}

int __wrap_postbag__begin(struct db *db, enum db_sync sync)
{
    int err = SQL_CALL(db, "BEGIN");

    return err == POSTBAG_OK ? COUNTED(__real_postbag__begin(db, sync)) : err;
}

int __wrap_postbag__commit(struct db *db)
{
    int err = SQL_CALL(db, "COMMIT");

    if (err == POSTBAG_OK)
        return COUNTED(__real_postbag__commit(db));
    postbag__rollback(db);
    return err;
}

int __wrap_postbag__db_end(struct db *db, int err)
{
    if (err == POSTBAG_OK)
        err = SQL_CALL(db, "COMMIT");
    return COUNTED(__real_postbag__db_end(db, err));
}

#endif
