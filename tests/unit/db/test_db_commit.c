/* SPDX-License-Identifier: MIT */
/*
 * Tests commits that fail late, when their frames are already in the WAL.
 *
 * At that point, SQLite may still have to grow the WAL index, write the sector
 * padding and sync. If memory or disk space runs out there, SQLite reports a
 * failure. Yet after a crash, WAL recovery would replay the commit. So Postbag must
 * undo such a commit, or report that its outcome is unknown.
 */
#include <sqlite3.h>

#include "db/db.h"
#include "memdisk.h"
#include "unit.h"

/* The WAL index holds this many frames before it must grow. */
enum { FRAMES = 4062 };

/* Opens the database on `disk`. If `is_powersafe` is 0, SQLite pads each commit
 * to a sector boundary, as it does with the option sector_padding. */
static sqlite3 *connect_with(const struct memdisk *disk, int is_powersafe)
{
    sqlite3 *db;

    assert_int_equal(sqlite3_open(memdisk_path(disk, "db"), &db), SQLITE_OK);
    assert_int_equal(sqlite3_file_control(db, "main",
                         SQLITE_FCNTL_POWERSAFE_OVERWRITE, &is_powersafe),
        SQLITE_OK);
    assert_int_equal(sqlite3_exec(db,
                         "PRAGMA page_size=512; PRAGMA journal_mode=WAL;"
                         "PRAGMA wal_autocheckpoint=0;"
                         "CREATE TABLE IF NOT EXISTS x(a)",
                         NULL, NULL, NULL),
        SQLITE_OK);
    return db;
}

static sqlite3 *connect(const struct memdisk *disk)
{
    return connect_with(disk, 1);
}

static void disconnect(struct db *db)
{
    postbag__db_give_back(db);
    (void)sqlite3_close(db->handle);
}

static int64_t rows(struct db *db)
{
    int64_t count = 0;

    assert_ok(SQL_GET(db, "SELECT count(*) FROM x", SQL_TO(&count)));
    return count;
}

/* Commits rows until the WAL index must grow, and makes that growth fail with
 * `rc`. Returns the commit's error. *told_out gets the number of commits that
 * reported success. */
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
    disconnect(&db);
    memdisk_process(disk, 1);
    db = (struct db){.handle = connect(disk)};
    /* WAL recovery has replayed the commit that reported a failure. */
    assert_int_equal(rows(&db), told + 1);
    disconnect(&db);
    memdisk_free(disk);
}

PLAIN_CASE(test_commit_outcome_is_unknown_if_the_wal_index_lacks_disk_space)
{
    expect_unknown(SQLITE_IOERR_SHMSIZE, SQLITE_IOERR_SHMSIZE);
}

PLAIN_CASE(test_commit_outcome_is_unknown_if_the_wal_index_lacks_memory)
{
    expect_unknown(SQLITE_IOERR_NOMEM, SQLITE_NOMEM);
}

/* The write fails before any frame of the commit is in the WAL. */
PLAIN_CASE(test_commit_without_room_in_the_wal_is_rolled_back)
{
    struct memdisk *disk = memdisk_new(1);
    struct db db = {.handle = connect(disk)};

    assert_ok(postbag__begin(&db, DB_FULL));
    assert_ok(postbag__exec(&db, "INSERT INTO x VALUES (1)"));
    memdisk_fail(disk, MEMDISK_WRITE, 1, SQLITE_FULL, 0, 0);
    assert_int_equal(postbag__commit(&db), POSTBAG_ENOSPC);
    memdisk_cut(disk, MEMDISK_ALL, 1);
    disconnect(&db);
    memdisk_process(disk, 1);
    db = (struct db){.handle = connect(disk)};
    assert_int_equal(rows(&db), 0);
    disconnect(&db);
    memdisk_free(disk);
}

/* Simulates a power cut, and returns the number of rows after recovery. Frees
 * the disk and the connection. */
static int64_t rows_after_cut(
    struct memdisk *disk, struct db *db, enum memdisk_left left, uint64_t seed)
{
    int64_t count;

    memdisk_fail(disk, MEMDISK_ANY, 0, 0, 0, 0);
    memdisk_cut(disk, left, seed);
    disconnect(db);
    memdisk_process(disk, 1);
    *db = (struct db){.handle = connect(disk)};
    count = rows(db);
    disconnect(db);
    memdisk_free(disk);
    return count;
}

/* Commits one row. Then inserts a second row, and leaves that transaction
 * open. */
static void begin_second_row(struct db *db)
{
    assert_ok(postbag__begin(db, DB_FULL));
    assert_ok(postbag__exec(db, "INSERT INTO x VALUES (1)"));
    assert_ok(postbag__commit(db));
    assert_ok(postbag__begin(db, DB_FULL));
    assert_ok(postbag__exec(db, "INSERT INTO x VALUES (zeroblob(600))"));
}

/*
 * Checks that a commit that reported a failure is still absent after a power cut.
 * The commit uses sector padding, and each run makes a different one of its writes
 * fail.
 *
 * If `stays_full` is set, all writes after the failed one fail too, as on a full
 * copy-on-write file system.
 */
static void expect_no_refused_commit_returns(
    int stays_full, enum memdisk_left left)
{
    int err = POSTBAG_ENOSPC;
    uint64_t nth;

    for (nth = 1; err != POSTBAG_OK && nth < 100; nth++) {
        struct memdisk *disk = memdisk_new(1);
        struct db db = {.handle = connect_with(disk, 0)};

        begin_second_row(&db);
        memdisk_fail(disk, MEMDISK_WRITE, nth, SQLITE_FULL, stays_full, 1);
        err = postbag__commit(&db);
        assert_true(err == POSTBAG_OK || err == POSTBAG_ENOSPC);
        assert_int_equal(postbag__in_transaction(&db), 0);
        assert_int_equal(
            rows_after_cut(disk, &db, left, 1), err == POSTBAG_OK ? 2 : 1);
    }
    assert_ok(err);
    /* Check that the loop also reached the writes of the padding. The commit itself
     * takes only six writes, so without padding `nth` would stay below 10. */
    assert_true(nth > 10);
}

PLAIN_CASE(test_power_cut_does_not_revive_a_commit_whose_padding_failed)
{
    for (int stays_full = 0; stays_full <= 1; stays_full++) {
        expect_no_refused_commit_returns(stays_full, MEMDISK_ALL);
        expect_no_refused_commit_returns(stays_full, MEMDISK_NOTHING);
    }
}

/* Makes the sync of a commit fail with SQLITE_FULL, and checks that the commit
 * returns `expected`. SQLite's own VFS reports a failed sync as an I/O error,
 * but another VFS may report a full disk. */
static void expect_after_full_sync(int stays_full, int expected)
{
    struct memdisk *disk = memdisk_new(1);
    struct db db = {.handle = connect(disk)};

    begin_second_row(&db);
    memdisk_fail(disk, MEMDISK_SYNC, 1, SQLITE_FULL, stays_full, 0);
    assert_int_equal(postbag__commit(&db), expected);
    assert_int_equal(db.fault.cause, SQLITE_FULL);
    assert_int_equal(rows_after_cut(disk, &db, MEMDISK_ALL, 1), 1);
}

PLAIN_CASE(test_power_cut_does_not_revive_a_commit_whose_sync_failed)
{
    expect_after_full_sync(0, POSTBAG_ENOSPC);
}

PLAIN_CASE(test_commit_outcome_is_unknown_if_every_sync_fails)
{
    expect_after_full_sync(1, POSTBAG_EIO);
}

/*
 * After a checkpoint, the next commit overwrites the WAL from its beginning. Here
 * its first write fails, so the WAL still has the old frames.
 *
 * After a power cut, recovery must not replay only the first few old frames. Their
 * outdated pages would overwrite newer commits in the database file.
 */
PLAIN_CASE(test_failed_first_write_after_a_checkpoint_loses_no_earlier_commit)
{
    for (int commits = 1; commits <= 20; commits++) {
        struct memdisk *disk = memdisk_new(1);
        struct db db = {.handle = connect(disk)};

        for (int i = 0; i < commits; i++)
            assert_ok(postbag__exec(&db, "INSERT INTO x VALUES (1)"));
        assert_ok(postbag__exec(&db, "PRAGMA wal_checkpoint"));
        /* From here on, syncs do nothing, as if the power cut came before the
         * next sync. */
        memdisk_lie(disk, 1);
        for (int i = 0; i < 3; i++) {
            assert_ok(postbag__begin(&db, DB_FULL));
            assert_ok(postbag__exec(&db, "INSERT INTO x VALUES (1)"));
            memdisk_fail(disk, MEMDISK_WRITE, 1, SQLITE_FULL, 0, 0);
            assert_int_equal(postbag__commit(&db), POSTBAG_ENOSPC);
        }
        assert_int_equal(
            rows_after_cut(disk, &db, MEMDISK_SOME, (uint64_t)commits),
            commits);
    }
}

int main(void)
{
    memdisk_install();
    return run_cases();
}
