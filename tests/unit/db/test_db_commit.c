/* SPDX-License-Identifier: MIT */
/*
 * A COMMIT that is in the WAL, and for whose index there is no memory or no
 * room: SQLite calls it failed, and a crash brings it back.
 */
#include <sqlite3.h>

#include "db/db.h"
#include "memdisk.h"
#include "unit.h"

/* The index of a WAL has room for so many frames before it must grow. */
enum { FRAMES = 4062 };

static sqlite3 *connect(const struct memdisk *disk)
{
    sqlite3 *db;

    assert_int_equal(sqlite3_open(memdisk_path(disk, "db"), &db), SQLITE_OK);
    assert_int_equal(sqlite3_exec(db,
                         "PRAGMA page_size=512; PRAGMA journal_mode=WAL;"
                         "PRAGMA wal_autocheckpoint=0;"
                         "CREATE TABLE IF NOT EXISTS x(a)",
                         NULL, NULL, NULL),
        SQLITE_OK);
    return db;
}

static int64_t rows(struct db *db)
{
    int64_t count = 0;

    assert_ok(postbag__query_i64(db, "SELECT count(*) FROM x", &count));
    return count;
}

/* Commits until the index must grow, which fails with rc. */
static int commit_until_it_fails(
    struct memdisk *disk, struct db *db, int rc, int64_t *told_out)
{
    int err = POSTBAG_OK;

    *told_out = 0;
    for (int i = 0; i < FRAMES && err == POSTBAG_OK; i++) {
        assert_ok(postbag__begin(db, DB_FULL));
        assert_ok(postbag__exec(db, "INSERT INTO x VALUES (zeroblob(600))"));
        memdisk_fail(disk, MEMDISK_SHM, 1, rc, 0, 0);
        err = postbag__commit(db);
        memdisk_fail(disk, MEMDISK_SHM, 0, 0, 0, 0);
        *told_out += err == POSTBAG_OK;
    }
    return err;
}

static void expect_unknown(int rc, int cause)
{
    struct memdisk *disk = memdisk_new(1);
    struct db db = {.handle = connect(disk)};
    int64_t told;

    assert_int_equal(commit_until_it_fails(disk, &db, rc, &told), POSTBAG_EIO);
    assert_has(db.fault.text, "the outcome is unknown");
    assert_int_equal(db.fault.cause, cause);
    assert_int_equal(postbag__in_transaction(&db), 0);
    assert_int_equal(rows(&db), told);
    memdisk_cut(disk, MEMDISK_ALL, 1);
    (void)sqlite3_close(db.handle);
    memdisk_process(disk, 1);
    db = (struct db){.handle = connect(disk)};
    assert_int_equal(rows(&db), told + 1); /* it held */
    (void)sqlite3_close(db.handle);
    memdisk_free(disk);
}

static void test_commit_without_room_for_its_index_is_unknown(void **state)
{
    (void)state;
    expect_unknown(SQLITE_IOERR_SHMSIZE, SQLITE_IOERR_SHMSIZE);
}

static void test_commit_without_memory_for_its_index_is_unknown(void **state)
{
    (void)state;
    expect_unknown(SQLITE_IOERR_NOMEM, SQLITE_NOMEM);
}

/* Nothing of it is in the WAL. */
static void test_commit_without_room_in_the_wal_is_rolled_back(void **state)
{
    struct memdisk *disk = memdisk_new(1);
    struct db db = {.handle = connect(disk)};

    (void)state;
    assert_ok(postbag__begin(&db, DB_FULL));
    assert_ok(postbag__exec(&db, "INSERT INTO x VALUES (1)"));
    memdisk_fail(disk, MEMDISK_WRITE, 1, SQLITE_FULL, 0, 0);
    assert_int_equal(postbag__commit(&db), POSTBAG_ENOSPC);
    memdisk_cut(disk, MEMDISK_ALL, 1);
    (void)sqlite3_close(db.handle);
    memdisk_process(disk, 1);
    db = (struct db){.handle = connect(disk)};
    assert_int_equal(rows(&db), 0);
    (void)sqlite3_close(db.handle);
    memdisk_free(disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_commit_without_room_for_its_index_is_unknown),
        cmocka_unit_test(test_commit_without_memory_for_its_index_is_unknown),
        cmocka_unit_test(test_commit_without_room_in_the_wal_is_rolled_back),
    };

    memdisk_install();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
