/* SPDX-License-Identifier: MIT */
/* Tests safeguards against SQLite's WAL-reset bug, and against a second copy of
 * SQLite in the process. The tests need neither the bug nor a second copy. */
#include "hooked_vfs.h"
#include "housekeeper_helpers.h"
#include "reset_bug.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

/* SQLite's WAL index has several locks, and the one at offset 3 is called "read
 * lock 0". A checkpoint takes that lock just before it copies frames. */
enum { WAL_READ_LOCK_0 = 3 };

/* A callback that runs once, when a checkpoint has begun and is about to copy
 * frames into the database file. */
static void (*on_copy)(struct bench *b);
static struct bench *on_copy_bench;

static int shm_lock(sqlite3_file *file, int offset, int n, int flags)
{
    void (*call)(struct bench * b) = on_copy;

    if (call != NULL && offset == WAL_READ_LOCK_0 &&
        flags == (SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE)) {
        on_copy = NULL;
        call(on_copy_bench);
    }
    return hooked_db.real.xShmLock(file, offset, n, flags);
}

/* A connection that was opened by another copy of SQLite uses a VFS that
 * Postbag's copy does not know. The test simulates that by unregistering the
 * connection's VFS. */
CASE(test_connection_opened_by_another_copy_of_the_sqlite_library_is_refused)
{
    sqlite3_vfs theirs = *sqlite3_vfs_find(NULL);
    struct sqlite3 *app = NULL;
    struct db db;

    theirs.zName = "theirs";
    assert_int_equal(sqlite3_vfs_register(&theirs, 0), SQLITE_OK);
    assert_int_equal(
        sqlite3_open_v2(b->w.t.path, &app, SQLITE_OPEN_READWRITE, "theirs"),
        SQLITE_OK);
    assert_ok(postbag__db_borrow(&db, app, NULL));
    assert_int_equal(sqlite3_vfs_unregister(&theirs), SQLITE_OK);
    assert_int_equal(postbag__db_borrow(&db, app, NULL), POSTBAG_ESQLITE);
    assert_has(db.fault.text, "another copy");
    assert_int_equal(sqlite3_close(app), SQLITE_OK);
}

/* Starts the relay, and fills the WAL so that the relay's next step runs a
 * checkpoint. `call` runs when any checkpoint is about to copy frames. */
static void start_and_fill_wal(struct bench *b, void (*call)(struct bench *b))
{
    (void)start_with_short_wal(b);
    for (int i = 0; i < FRAMES; i++)
        relay_put(&b->r, "t", 1);
    assert_true(wal_frames(b) - copied_frames(b) >= FRAMES);
    on_copy_bench = b;
    on_copy = call;
}

static void assert_checkpointed_and_pinned(struct bench *b)
{
    assert_true(wal_frames(b) - copied_frames(b) < FRAMES);
    relay_put(&b->r, "t", 1);
    (void)sqlite3_busy_timeout(b->w.t.app, 1);
    /* Check that the relay has a read transaction open. That blocks this
     * checkpoint, and the PRAGMA then returns 1 in its first column. */
    assert_int_equal(
        sql_text(b->w.t.app, "PRAGMA wal_checkpoint(TRUNCATE)")[0], '1');
}

static void step_relay(struct bench *b)
{
    relay_step(&b->r);
}

/* The WAL-reset bug can strike if the WAL restarts while another program's
 * checkpoint is copying frames. The relay guards against that with an open read
 * transaction: a checkpoint cannot copy frames that are newer than a reader's
 * snapshot. So the relay must keep its snapshot until that checkpoint ends. Here
 * the relay runs a step in the middle of such a checkpoint. The checkpoint must
 * still copy nothing. */
CASE(test_relay_keeps_its_snapshot_while_another_program_checkpoints)
{
    int64_t copied;

    start_and_fill_wal(b, step_relay);
    copied = copied_frames(b);
    (void)sql_text(b->w.t.app, "PRAGMA wal_checkpoint(PASSIVE)");
    assert_null(on_copy);
    assert_int_equal(copied_frames(b), copied);
    /* The other checkpoint has ended, so the relay can run its own and renew
     * its read transaction. */
    relay_run_ms(&b->r, 1000);
    assert_checkpointed_and_pinned(b);
}

static void assert_locked(struct bench *b)
{
    sql_fails(b->w.t.app, "locked", "BEGIN IMMEDIATE");
}

/* The relay holds the write lock during its checkpoint. Otherwise a commit
 * could restart the WAL meanwhile, which triggers SQLite's WAL-reset bug. */
CASE(test_checkpoint_holds_the_write_lock)
{
    start_and_fill_wal(b, assert_locked);
    (void)sqlite3_busy_timeout(b->w.t.app, 0);
    relay_run_ms(&b->r, 1000);
    assert_null(on_copy);
    assert_checkpointed_and_pinned(b);
}

int main(void)
{
    hooked_db.hooks.xShmLock = shm_lock;
    install_hooked_vfs();
    return run_cases();
}
