/* SPDX-License-Identifier: MIT */
/* Tests the content of the WAL after Postbag has closed a connection. */
#include <sys/stat.h>

#include "db/db.h"
#include "hooked_vfs.h"
#include "tempdb.h"

static struct tempdb t;
static struct db db;
static int fails_sync, wal_writes;

static int sync_database(sqlite3_file *file, int flags)
{
    return fails_sync ? SQLITE_IOERR_FSYNC : hooked_db.real.xSync(file, flags);
}

static int write_wal(
    sqlite3_file *file, const void *bytes, int len, sqlite3_int64 at)
{
    assert_ptr_equal(file->pMethods, &hooked_wal.merged);
    wal_writes++;
    return hooked_wal.real.xWrite(file, bytes, len, at);
}

static const char *path_with(const char *suffix)
{
    static char path[160];

    (void)snprintf(path, sizeof(path), "%s%s", t.path, suffix);
    return path;
}

static void shell(const char *command)
{
    char line[256];

    (void)snprintf(line, sizeof(line), "f=%s; %s", t.path, command);
    assert_int_equal(system(line), 0);
}

/* Creates a database and copies it to a backup file. Then opens `db` and
 * commits one row. That row is in the WAL, but not in the backup. */
static void open_and_write(unsigned how)
{
    tempdb_make_outbox(&t);
    sql_run(t.app, "CREATE TABLE state(x)");
    assert_ok(sqlite3_close(t.app));
    t.app = NULL;
    shell("cp $f $f.backup");
    assert_ok(postbag__db_open(&db, t.path, how, DB_NORMAL, 0));
    sql_run(db.handle, "INSERT INTO state VALUES (zeroblob(50000))");
}

static int64_t rows_after(const char *command)
{
    int64_t rows;

    shell(command);
    t.app = tempdb_connect(&t);
    assert_string_equal(sql_text(t.app, "PRAGMA integrity_check"), "ok");
    rows = sql_get(t.app, "SELECT count(*) FROM state");
    tempdb_remove(&t);
    return rows;
}

PLAIN_CASE(test_last_close_invalidates_the_wal_but_keeps_its_disk_blocks)
{
    const unsigned modes[] = {DB_WRITE, DB_ALONE,
        DB_WRITE | (unsigned)DB_SINGLE, DB_WRITE | (unsigned)DB_PADDED};
    struct stat before;
    struct stat after;

    for (size_t i = 0; i < COUNT(modes); i++) {
        open_and_write(modes[i]);
        assert_ok(stat(path_with("-wal"), &before));
        postbag__db_close(&db);
        assert_ok(stat(path_with("-wal"), &after));
        assert_int_equal(after.st_size, before.st_size);
        assert_true(after.st_blocks >= before.st_blocks);
        assert_int_equal(rows_after("cp $f.backup $f"), 0);

        open_and_write(modes[i]);
        postbag__db_close(&db);
        assert_int_equal(rows_after("true"), 1);
    }
}

PLAIN_CASE(test_close_keeps_the_wal_valid_while_another_connection_is_open)
{
    struct db reader;

    open_and_write(DB_WRITE);
    assert_ok(postbag__db_open(&reader, t.path, DB_READ, DB_NORMAL, 0));
    postbag__db_close(&db);
    postbag__db_close(&reader);
    assert_int_equal(rows_after("true"), 1);
}

/* The close fails to sync the database file, so the WAL may hold the only durable
 * copy of the row. The close must therefore keep the WAL valid. To check that, the
 * test copies the backup over the database file, as if a power cut had undone the
 * unsynced pages. The row must still be readable. */
PLAIN_CASE(test_close_keeps_the_wal_valid_if_the_database_sync_fails)
{
    for (int is_copied = 0; is_copied <= 1; is_copied++) {
        open_and_write(DB_WRITE);
        if (is_copied) {
            sqlite3 *other = tempdb_connect(&t);

            sql_run(other, "PRAGMA synchronous=OFF; PRAGMA wal_checkpoint");
            assert_ok(sqlite3_close(other));
        }
        fails_sync = 1;
        postbag__db_close(&db);
        fails_sync = 0;
        assert_int_equal(rows_after("cp $f.backup $f"), 1);
    }
}

PLAIN_CASE(test_close_without_a_commit_writes_nothing)
{
    open_and_write(DB_WRITE);
    postbag__db_close(&db);
    wal_writes = 0;
    assert_ok(postbag__db_open(&db, t.path, DB_WRITE, DB_NORMAL, 0));
    postbag__db_close(&db);
    assert_int_equal(wal_writes, 0);
    tempdb_remove(&t);
}

/* A command handler may keep a prepared statement on Postbag's connection after
 * postbag_close. SQLite then delays the close until that statement is
 * finalized. */
PLAIN_CASE(test_wal_is_invalidated_even_if_an_open_statement_delays_the_close)
{
    sqlite3_stmt *kept;

    open_and_write(DB_WRITE);
    assert_ok(sqlite3_prepare_v2(db.handle, "SELECT 1", -1, &kept, NULL));
    postbag__db_close(&db);
    assert_ok(sqlite3_finalize(kept));
    assert_int_equal(rows_after("cp $f.backup $f"), 0);
}

int main(void)
{
    hooked_db.hooks.xSync = sync_database;
    hooked_wal.hooks.xWrite = write_wal;
    install_hooked_vfs();
    return run_cases();
}
