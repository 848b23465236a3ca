/* SPDX-License-Identifier: MIT */
/* Tests borrowing a connection that the application owns. */
#include <sqlite3.h>

#include "db/db.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct tempdb *t, name)

static int set_up(void **state)
{
    static struct tempdb t;

    tempdb_make(&t);
    *state = &t;
    return 0;
}

static int tear_down(void **state)
{
    tempdb_remove(*state);
    return 0;
}

CASE(test_borrowing_a_connection_leaves_its_settings_unchanged)
{
    static const char pragmas[] =
        "SELECT * FROM pragma_synchronous, pragma_cache_size,"
        " pragma_busy_timeout, pragma_trusted_schema, pragma_secure_delete";
    char before[64];
    struct db db;

    t->app = tempdb_connect(t);
    (void)snprintf(before, sizeof(before), "%s", sql_text(t->app, pragmas));
    assert_ok(postbag__db_borrow(&db, t->app, NULL));
    postbag__db_close(&db);
    postbag__db_give_back(&db);
    assert_string_equal(sql_text(t->app, pragmas), before);
    assert_int_equal(sql_get(t->app, "PRAGMA wal_autocheckpoint"), 1000);
}

CASE(test_transaction_leaves_pragma_synchronous_of_a_borrowed_connection_alone)
{
    struct db db;

    t->app = tempdb_connect(t);
    sql_run(t->app, "PRAGMA synchronous = FULL");
    assert_ok(postbag__db_borrow(&db, t->app, NULL));
    assert_ok(postbag__begin(&db, DB_NORMAL));
    postbag__rollback(&db);
    postbag__db_give_back(&db);
    assert_int_equal(sql_get(t->app, "PRAGMA synchronous"), DB_FULL);
}

CASE(test_connection_to_a_temporary_database_is_refused)
{
    sqlite3 *temporary;
    struct db db;

    assert_int_equal(sqlite3_open("", &temporary), SQLITE_OK);
    assert_int_equal(
        postbag__db_borrow(&db, temporary, NULL), POSTBAG_ESTORAGE);
    assert_has(db.fault.text, "WAL");
    assert_int_equal(sqlite3_close(temporary), SQLITE_OK);
}

/* A program can contain two copies of SQLite. A connection from the other copy uses
 * a VFS that is not registered in Postbag's copy. The test simulates that by
 * unregistering the connection's VFS. */
CASE(test_connection_from_another_copy_of_sqlite_is_refused)
{
    sqlite3_vfs theirs = *sqlite3_vfs_find(NULL);
    struct db db;

    theirs.zName = "theirs";
    assert_int_equal(sqlite3_vfs_register(&theirs, 0), SQLITE_OK);
    assert_int_equal(sqlite3_open_v2(t->path, &t->app,
                         SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, "theirs"),
        SQLITE_OK);
    sql_run(t->app, "PRAGMA journal_mode = WAL");
    assert_int_equal(sqlite3_vfs_unregister(&theirs), SQLITE_OK);
    assert_int_equal(postbag__db_borrow(&db, t->app, NULL), POSTBAG_ESQLITE);
    assert_has(db.fault.text, "another copy");
    assert_int_equal(sqlite3_close(t->app), SQLITE_OK);
    t->app = NULL;
}

int main(void)
{
    return run_cases();
}
