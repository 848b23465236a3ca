/* SPDX-License-Identifier: MIT */
/* ctest: asan */
/* Tests that SQLite behaves on the in-memory disk as on a real one, with several
 * connections and processes, some of which die. */
#include "memdisk.h"

#include <sqlite3.h>
#include <stdlib.h>

#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

struct bench {
    struct memdisk *disk;
    sqlite3 *open[6];
    int count;
    int64_t now_ms, slept_us;
};

static int set_up(void **state)
{
    struct bench *b = calloc(1, sizeof(*b));

    assert_non_null(b);
    b->disk = memdisk_new(1);
    *state = b;
    return 0;
}

static int tear_down(void **state)
{
    struct bench *b = *state;

    for (int i = 0; i < b->count; i++)
        assert_int_equal(sqlite3_close(b->open[i]), SQLITE_OK);
    memdisk_free(b->disk);
    memdisk_clock(NULL, NULL, NULL);
    free(b);
    return 0;
}

/* Opens a connection that belongs to the simulated process with that number. */
static sqlite3 *join(struct bench *b, unsigned process)
{
    sqlite3 *db;

    memdisk_process(b->disk, process);
    assert_int_equal(
        sqlite3_open(memdisk_path(b->disk, "a.db"), &db), SQLITE_OK);
    assert_true((size_t)b->count < COUNT(b->open));
    b->open[b->count++] = db;
    return db;
}

static sqlite3 *join_wal(struct bench *b, unsigned process)
{
    sqlite3 *db = join(b, process);

    sql_run(db, "PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL;"
                "PRAGMA wal_autocheckpoint=0;"
                "CREATE TABLE IF NOT EXISTS t(n)");
    return db;
}

static int run(sqlite3 *db, const char *sql)
{
    return sqlite3_exec(db, sql, NULL, NULL, NULL);
}

static int64_t rows(sqlite3 *db)
{
    return sql_get(db, "SELECT count(*) FROM t");
}

/* ---- locks ------------------------------------------------------------- */

CASE(test_locks_block_other_connections_in_rollback_journal_mode)
{
    sqlite3 *one = join(b, 1);
    sqlite3 *two = join(b, 2);
    sqlite3 *three = join(b, 3);

    sql_run(one, "CREATE TABLE t(n); BEGIN IMMEDIATE; INSERT INTO t VALUES(1)");
    assert_int_equal(run(two, "BEGIN IMMEDIATE"), SQLITE_BUSY);
    assert_int_equal(rows(two), 0);
    sql_run(two, "BEGIN; SELECT * FROM t"); /* keeps its read lock */
    assert_int_equal(run(one, "COMMIT"), SQLITE_BUSY);
    /* The waiting writer blocks new readers. */
    assert_int_equal(run(three, "SELECT * FROM t"), SQLITE_BUSY);
    sql_run(two, "COMMIT");
    sql_run(one, "COMMIT");
    assert_int_equal(rows(two), 1);
    assert_int_equal(rows(three), 1);
}

CASE(test_commit_to_the_wal_is_seen_by_other_connections)
{
    sqlite3 *one = join_wal(b, 1);
    sqlite3 *two = join_wal(b, 2);

    sql_run(two, "BEGIN; SELECT * FROM t");
    sql_run(one, "INSERT INTO t VALUES (1)");
    assert_int_equal(rows(one), 1);
    assert_int_equal(rows(two), 0); /* it still reads its old snapshot */
    sql_run(two, "COMMIT");
    assert_int_equal(rows(two), 1);
    sql_run(one, "BEGIN IMMEDIATE; INSERT INTO t VALUES (2)");
    assert_int_equal(run(two, "BEGIN IMMEDIATE"), SQLITE_BUSY);
    sql_run(one, "COMMIT");
    sql_run(two, "INSERT INTO t VALUES (3)");
    assert_int_equal(rows(one), 3);
}

CASE(test_open_reader_keeps_a_checkpoint_from_finishing)
{
    sqlite3 *one = join_wal(b, 1);
    sqlite3 *two = join_wal(b, 2);

    sql_run(one, "INSERT INTO t VALUES (1)");
    sql_run(two, "BEGIN; SELECT * FROM t");
    sql_run(one, "INSERT INTO t VALUES (2)");
    assert_string_equal(
        sql_text(one, "PRAGMA wal_checkpoint(TRUNCATE)"), "1|4|3");
    sql_run(two, "COMMIT");
    assert_string_equal(
        sql_text(one, "PRAGMA wal_checkpoint(TRUNCATE)"), "0|0|0");
    assert_int_equal(rows(two), 2);
}

/* Writes more frames than fit in the first region of the WAL index. */
CASE(test_wal_with_thousands_of_frames_is_read_correctly)
{
    sqlite3 *one = join_wal(b, 1);
    sqlite3 *two = join_wal(b, 2);

    sql_run(one, "INSERT INTO t WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
                 " SELECT i + 1 FROM n WHERE i < 10000)"
                 " SELECT zeroblob(4000) FROM n");
    assert_int_equal(rows(two), 10000);
    assert_string_equal(sql_text(two, "PRAGMA integrity_check"), "ok");
}

CASE(test_wal_file_is_kept_after_close_only_with_persist_wal)
{
    sqlite3 *one = join_wal(b, 1);
    int keeps = 1;
    size_t len;

    assert_int_equal(
        sqlite3_file_control(one, "main", SQLITE_FCNTL_PERSIST_WAL, &keeps),
        SQLITE_OK);
    assert_int_equal(sqlite3_close(b->open[--b->count]), SQLITE_OK);
    assert_non_null(memdisk_bytes(b->disk, "a.db-wal", &len));
    (void)join_wal(b, 1);
    assert_int_equal(sqlite3_close(b->open[--b->count]), SQLITE_OK);
    assert_null(memdisk_bytes(b->disk, "a.db-wal", &len));
}

/* As in SQLite's own VFS, a size hint takes effect only if a chunk size is set. */
CASE(test_size_hint_grows_the_file_only_if_a_chunk_size_is_set)
{
    sqlite3 *one = join(b, 1);
    int chunk = 100000;
    sqlite3_int64 hint = 150000;
    size_t len;

    sql_run(one, "CREATE TABLE t(n)");
    (void)sqlite3_file_control(one, "main", SQLITE_FCNTL_SIZE_HINT, &hint);
    (void)memdisk_bytes(b->disk, "a.db", &len);
    assert_int_equal(len, 8192);
    (void)sqlite3_file_control(one, "main", SQLITE_FCNTL_CHUNK_SIZE, &chunk);
    (void)sqlite3_file_control(one, "main", SQLITE_FCNTL_SIZE_HINT, &hint);
    (void)memdisk_bytes(b->disk, "a.db", &len);
    assert_int_equal(len, 200000);
    assert_string_equal(sql_text(one, "PRAGMA integrity_check"), "ok");
}

/* ---- killed processes -------------------------------------------------- */

CASE(test_killed_process_releases_its_locks_in_wal_mode)
{
    sqlite3 *one = join_wal(b, 1);
    sqlite3 *two = join_wal(b, 2);

    sql_run(one, "BEGIN IMMEDIATE; INSERT INTO t VALUES (1)");
    assert_int_equal(run(two, "BEGIN IMMEDIATE"), SQLITE_BUSY);
    memdisk_kill(b->disk, 1);
    sql_run(two, "INSERT INTO t VALUES (2)");
    assert_int_equal(run(one, "COMMIT"), SQLITE_IOERR);
    assert_string_equal(sql_text(two, "SELECT n FROM t"), "2");
}

CASE(test_killed_process_releases_its_locks_in_rollback_journal_mode)
{
    sqlite3 *one = join(b, 1);
    sqlite3 *two = join(b, 2);

    sql_run(one, "CREATE TABLE t(n); PRAGMA cache_size=1; BEGIN EXCLUSIVE;"
                 "INSERT INTO t WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
                 " SELECT i + 1 FROM n WHERE i < 100)"
                 " SELECT zeroblob(4000) FROM n");
    assert_int_equal(run(two, "SELECT * FROM t"), SQLITE_BUSY);
    memdisk_kill(b->disk, 1);
    /* This read rolls back the killed process's transaction from its journal. */
    assert_int_equal(rows(two), 0);
    assert_int_equal(run(one, "COMMIT"), SQLITE_IOERR);
}

/* Begins a transaction and leaves it open. The transaction is larger than the
 * cache, so its pages spill into the WAL and the WAL index. */
static void begin_with_100_rows(sqlite3 *db)
{
    sql_run(db, "PRAGMA cache_size=1; BEGIN IMMEDIATE;"
                "INSERT INTO t WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
                " SELECT i + 1 FROM n WHERE i < 100)"
                " SELECT zeroblob(4000) FROM n");
}

/* In this simulation, the code of a killed process keeps running, and may execute
 * ROLLBACK. A rollback normally removes all uncommitted frames from the WAL index.
 * But by then, those frames may belong to another process. So a killed process's
 * ROLLBACK must leave the index unchanged. */
CASE(test_rollback_by_a_killed_process_does_not_change_the_wal_index)
{
    sqlite3 *one = join_wal(b, 1);
    sqlite3 *two = join_wal(b, 2);

    begin_with_100_rows(one);
    memdisk_kill(b->disk, 1);
    begin_with_100_rows(two);
    (void)run(one, "ROLLBACK");
    sql_run(two, "COMMIT");
    assert_int_equal(rows(two), 100);
    assert_int_equal(rows(join(b, 3)), 100);
    assert_string_equal(sql_text(two, "PRAGMA integrity_check"), "ok");
}

/* Each pass of the loop kills the writing process one disk call later. Another
 * process must then see all of the transaction or none of it. */
CASE(test_commit_is_atomic_if_the_process_is_killed_at_any_disk_call)
{
    sqlite3 *two = join_wal(b, 0);
    uint64_t nth = 1;
    int done = 0;

    for (; !done; nth++) {
        sqlite3 *one = join_wal(b, 1);
        int64_t before = rows(one);

        memdisk_die_at(b->disk, 1, MEMDISK_ANY, nth, NULL, NULL);
        (void)run(one, "BEGIN IMMEDIATE");
        (void)run(one, "INSERT INTO t VALUES (1)");
        (void)run(one, "INSERT INTO t VALUES (1)");
        done = run(one, "COMMIT") == SQLITE_OK && !memdisk_is_dead(b->disk, 1);
        assert_true(rows(two) == before + 2 || (!done && rows(two) == before));
        sql_run(two, "INSERT INTO t VALUES (0)");
        assert_int_equal(sqlite3_close(b->open[--b->count]), SQLITE_OK);
        memdisk_revive(b->disk, 1);
    }
    memdisk_die_at(b->disk, 1, MEMDISK_ANY, 0, NULL, NULL);
    assert_true(nth > 8);
    assert_string_equal(sql_text(two, "PRAGMA integrity_check"), "ok");
}

/* A commit with synchronous=FULL survives. The later one with NORMAL does not,
 * because the -shm file and the unsynced frames are lost. */
CASE(test_only_commits_with_synchronous_full_survive_a_power_cut)
{
    sqlite3 *one = join_wal(b, 1);

    sql_run(one, "INSERT INTO t VALUES (1)");
    sql_run(one, "PRAGMA synchronous=NORMAL");
    sql_run(one, "INSERT INTO t VALUES (2)");
    memdisk_cut(b->disk, MEMDISK_NOTHING, 1);
    assert_true(memdisk_is_dead(b->disk, 1));
    assert_int_equal(run(one, "SELECT * FROM t"), SQLITE_IOERR);
    assert_string_equal(sql_text(join(b, 9), "SELECT n FROM t"), "1");
}

/* ---- determinism -------------------------------------------------------- */

static uint64_t play(uint64_t seed)
{
    struct memdisk *d = memdisk_new(seed);
    uint64_t print;
    sqlite3 *db;

    assert_int_equal(sqlite3_open(memdisk_path(d, "a.db"), &db), SQLITE_OK);
    sql_run(db, "PRAGMA journal_mode=WAL; CREATE TABLE t(n);"
                "INSERT INTO t VALUES (randomblob(100)), (datetime('now'))");
    print = memdisk_print(d);
    assert_int_equal(sqlite3_close(db), SQLITE_OK);
    memdisk_free(d);
    return print;
}

CASE(test_same_seed_gives_the_same_database_bytes)
{
    assert_true(play(1) == play(1));
    assert_true(play(1) != play(2));
}

static int64_t now_ms(void *ctx)
{
    return ((struct bench *)ctx)->now_ms;
}

static void slept(void *ctx, int us)
{
    ((struct bench *)ctx)->slept_us += us;
}

CASE(test_sqlite_uses_the_simulated_clock_for_dates_and_sleeps)
{
    sqlite3 *one = join(b, 1);
    sqlite3 *two = join(b, 2);

    assert_string_equal(
        sql_text(one, "SELECT datetime('now')"), "2027-01-15 08:00:00");
    memdisk_clock(now_ms, slept, b);
    b->now_ms = 1000;
    assert_string_equal(
        sql_text(one, "SELECT datetime('now')"), "1970-01-01 00:00:01");
    sql_run(one, "CREATE TABLE t(n); BEGIN EXCLUSIVE");
    assert_int_equal(sqlite3_busy_timeout(two, 1000), SQLITE_OK);
    assert_int_equal(run(two, "SELECT * FROM t"), SQLITE_BUSY);
    assert_int_equal(b->slept_us, 1000000);
}

CASE(test_path_outside_the_in_memory_disk_uses_the_real_disk)
{
    struct tempdb t;

    tempdb_make(&t);
    t.app = tempdb_connect(&t);
    sql_run(t.app, "CREATE TABLE t(n); INSERT INTO t VALUES (1)");
    assert_int_equal(rows(t.app), 1);
    tempdb_remove(&t);
}

int main(void)
{
    memdisk_install();
    return run_cases();
}
