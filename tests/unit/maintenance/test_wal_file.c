/* SPDX-License-Identifier: MIT */
/* ctest: quick slow_asan */
/* The relay enlarges the database and -shm files before the space is needed, and
 * truncates an oversized WAL. */
#include <unistd.h>

#include "housekeeper_helpers.h"
#include "reset_bug.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

static int set_up(void **state)
{
    sqlite_version = WITH_RESET_BUG;
    return bench_set_up(state);
}

static int tear_down(void **state)
{
    return bench_tear_down(state);
}

/* ---- growing ---- */

/* The database file must already have room for the pages in the WAL.  Without that
 * room, a WAL that has filled the disk could not be checkpointed. */
CASE(test_database_file_is_enlarged_before_the_wal_is_checkpointed)
{
    (void)start(b);
    sql_run(b->w.t.app, "CREATE TABLE big(a)");
    for (int i = 1; i <= 3; i++) {
        sql_run(b->w.t.app, "INSERT INTO big VALUES (zeroblob(50 * 4096))");
        relay_step(&b->r);
        assert_true(sql_get(b->w.t.app, "PRAGMA page_count") > 50 * i);
        assert_true(preallocated_bytes(b) >= PREALLOCATED_BYTES);
    }
    /* The file grows in steps of PREALLOCATED_BYTES / 2. After checkpoints, its
     * size must still be a multiple of that step. */
    commit_and_step(b, 150);
    assert_int_equal(file_bytes(b) % (PREALLOCATED_BYTES / 2), 0);
    assert_intact(b);
}

/* A checkpoint must not release the space that is preallocated in the database
 * file, even for a moment, because the WAL could take that space. */
CASE(test_checkpoint_keeps_the_preallocated_space)
{
    (void)start_with_short_wal(b);
    sql_run(b->w.t.app, "CREATE TABLE big(a)");
    for (int i = 0; i < 100; i++) {
        sql_run(b->w.t.app, "INSERT INTO big VALUES (zeroblob(10000))");
        relay_step(&b->r);
        assert_in_range(preallocated_bytes(b), PREALLOCATED_BYTES,
            PREALLOCATED_BYTES * 3 / 2);
    }
    assert_true(wal_bytes(b) < 2 * FRAMES * FRAME_BYTES);
}

CASE(test_checkpoint_shrinks_a_vacuumed_file)
{
    (void)start_with_short_wal(b);
    sql_run(b->w.t.app, "CREATE TABLE big AS SELECT zeroblob(2000000)");
    relay_step(&b->r);
    sql_run(b->w.t.app, "DROP TABLE big; VACUUM");
    relay_step(&b->r);
    assert_in_range(
        preallocated_bytes(b), PREALLOCATED_BYTES, PREALLOCATED_BYTES * 3 / 2);
    assert_intact(b);
}

/* If the application closes the database last and has nothing to checkpoint, the
 * file keeps its preallocated space.  SQLite then counts that space as database
 * pages.  The relay must not truncate such a file, because SQLite would report it
 * as corrupt. */
CASE(test_relay_keeps_preallocated_space_if_sqlite_counts_it_as_database_pages)
{
    assert_ok(sqlite3_close(b->w.t.app));
    assert_ok(truncate(b->w.t.path, 4096 * KIB));
    b->w.t.app = tempdb_connect(&b->w.t);
    (void)start_with_short_wal(b);
    commit_and_step(b, 150);
    assert_int_equal(b->r.errors, 0);
    assert_true(wal_bytes(b) < 2 * FRAMES * FRAME_BYTES);
}

/* Starts a relay.  Then runs a checkpoint as another program would, which removes
 * the preallocated space from the database file. */
static void start_and_truncate_file(struct bench *b)
{
    /* The relay blocks other programs' checkpoints if SQLite has the WAL-reset bug.
     * So pretend that this SQLite does not have the bug. */
    sqlite_version = WITHOUT_RESET_BUG;
    b->r.options.checkpoint_frames = 100000;
    relay_put(start(b), "t", 1);
    (void)sql_text(b->w.t.app, "PRAGMA wal_checkpoint(TRUNCATE)");
    assert_int_equal(preallocated_bytes(b), 0);
}

CASE(test_relay_enlarges_the_database_file_again_after_a_checkpoint_shrinks_it)
{
    start_and_truncate_file(b);
    commit_and_step(b, 1);
    assert_true(preallocated_bytes(b) >= PREALLOCATED_BYTES);
}

static void checkpoint_lock(struct bench *b, int action)
{
    sqlite3_file *file = NULL;

    (void)sqlite3_file_control(
        b->w.t.app, "main", SQLITE_FCNTL_FILE_POINTER, &file);
    assert_int_equal(
        file->pMethods->xShmLock(file, 1, 1, action | SQLITE_SHM_EXCLUSIVE),
        SQLITE_OK);
}

/* Without fallocate, the relay enlarges the database file by writing zeros.  It
 * must not do so during another program's checkpoint, because the zeros could
 * overwrite a page that the checkpoint has just copied. */
CASE(test_relay_does_not_enlarge_the_database_file_during_another_checkpoint)
{
    int64_t before;

    start_and_truncate_file(b);
    before = file_bytes(b);
    checkpoint_lock(b, SQLITE_SHM_LOCK);
    commit_and_step(b, 1);
    assert_int_equal(file_bytes(b), before);
    checkpoint_lock(b, SQLITE_SHM_UNLOCK);
    commit_and_step(b, 1);
    assert_true(file_bytes(b) >= before + PREALLOCATED_BYTES);
}

CASE(test_shm_file_is_enlarged_before_a_long_wal_needs_it)
{
    unsigned at_open;

    relay_step(start_with_short_wal(b));
    at_open = b->w.sim.calls[SIM_RESERVE_PAGES];
    sql_run(b->w.t.app, "CREATE TABLE big AS SELECT zeroblob(2100 * 4096)");
    assert_int_equal(size_of(b, "-shm"), 32 * KIB);
    relay_step(&b->r);
    assert_int_equal(size_of(b, "-shm"), 64 * KIB);
    assert_int_equal(b->w.sim.calls[SIM_RESERVE_PAGES], at_open + 2);
    relay_step(&b->r);
    assert_int_equal(b->w.sim.calls[SIM_RESERVE_PAGES], at_open + 2);
}

/* ---- truncating the WAL ---- */

static void write_peak(struct bench *b)
{
    sql_run(b->w.t.app, "PRAGMA wal_autocheckpoint=0;"
                        "CREATE TABLE big AS SELECT zeroblob(12000000)");
    assert_true(wal_bytes(b) > 11 * MIB);
}

static void assert_cut_and_idle(struct bench *b)
{
    relay_run_ms(&b->r, 20000);
    assert_in_range(wal_bytes(b), 4 * MIB, 5 * MIB);
    assert_no_wake_up_planned(b);
    assert_intact(b);
    assert_int_equal(b->r.errors, 0);
}

CASE(test_wal_that_grew_large_before_the_relay_started_is_truncated)
{
    write_peak(b);
    (void)start(b);
    assert_cut_and_idle(b);
}

CASE(test_large_wal_is_truncated_on_sqlite_versions_without_the_reset_bug)
{
    sqlite_version = WITHOUT_RESET_BUG;
    (void)start(b);
    write_peak(b);
    assert_cut_and_idle(b);
}

CASE(test_relay_commits_nothing_while_a_reader_delays_the_wal_truncation)
{
    sqlite3 *reader;
    int64_t commits;

    (void)start(b);
    write_peak(b);
    reader = open_reader(b);
    relay_run_ms(&b->r, 1000);
    commits = commit_count(b);
    relay_idle_ms(&b->r, 60000);
    assert_int_equal(commit_count(b), commits);
    assert_true(wal_bytes(b) > 11 * MIB);
    assert_int_equal(sqlite3_close(reader), SQLITE_OK);
    assert_cut_and_idle(b);
}

/* Checks that the relay truncates a long WAL after a write has failed for lack of
 * space. First an open reader makes the WAL grow. Then the write fails, with
 * free_bytes left on the disk. The reader closes wait_ms later, which makes the
 * truncation possible. */
static void assert_cut_after_failed_write(
    struct bench *b, int64_t free_bytes, int wait_ms)
{
    sqlite3 *reader;

    (void)start_with_short_wal(b);
    commit_and_step(b, 20);
    reader = open_reader(b);
    commit_and_step(b, 150);
    b->w.sim.room.free_bytes = free_bytes;
    report_full_disk(b);
    commit_and_step(b, 5);
    relay_idle_ms(&b->r, wait_ms);
    assert_true(wal_bytes(b) > 4 * FRAMES * FRAME_BYTES);
    assert_int_equal(sqlite3_close(reader), SQLITE_OK);
    sim_pass_ms(&b->w.sim, 100);
    commit_and_step(b, 60);
    assert_true(wal_bytes(b) < 2 * FRAMES * FRAME_BYTES);
    assert_int_equal(b->r.errors, 0);
}

CASE(test_failed_write_makes_the_relay_truncate_the_wal_once_a_read_ends)
{
    assert_cut_after_failed_write(b, 1024 * MIB, 0);
}

CASE(test_wal_on_a_nearly_full_disk_is_truncated_when_a_long_read_ends)
{
    assert_cut_after_failed_write(b, 400 * KIB, 10000);
}

CASE(test_large_preallocated_wal_keeps_its_size)
{
    int64_t prepared = prepare(b, 7 * MIB);

    relay_run_ms(start(b), 20000);
    assert_int_equal(wal_bytes(b), prepared);
    write_peak(b);
    relay_run_ms(&b->r, 20000);
    assert_in_range(wal_bytes(b), prepared, 8 * MIB);
}

CASE(test_preallocated_wal_keeps_its_size_on_a_full_disk)
{
    int64_t prepared = prepare(b, 0);

    (void)start(b);
    b->w.sim.room.free_bytes = 0;
    report_full_disk(b);
    relay_run_ms(&b->r, 1000);
    assert_int_equal(wal_bytes(b), prepared);
}

int main(void)
{
    return run_cases();
}
