/* SPDX-License-Identifier: MIT */
/*
 * Intercepts the functions of src/db that run SQL. The program that includes
 * this header defines sql_call, which decides whether each call fails. Link it
 * with postbag_wrap_sql in tests/CMakeLists.txt.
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

/*
 * Defined by the test program. Returns POSTBAG_OK to let the call run, or else
 * an error, which it also stores in db's fault. `caller` is the call's return
 * address.
 */
static int sql_call(struct db *db, const char *sql, const void *caller);

/*
 * Set while a wrapped BEGIN or COMMIT runs. Those functions call other wrapped
 * functions, which skip sql_call while this flag is set. As a result, sql_call sees
 * each statement only once, with the address of its original caller.
 */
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
