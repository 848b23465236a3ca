/* SPDX-License-Identifier: MIT */
/* Compares our measurements of the WAL with those of SQLite and the file
 * system, and checks that syncing the WAL calls xSync. */
#include <sqlite3.h>
#include <sys/stat.h>

#include "postbag/linux.h"
#include "store_world.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

static int set_up(void **state)
{
    sql_run(world_open(state)->t.app, "PRAGMA wal_autocheckpoint = 0");
    return 0;
}

static int tear_down(void **state)
{
    return world_close(state);
}

static void put(struct sqlite3 *app, int count)
{
    while (count-- > 0)
        sql_run(app, "INSERT INTO outbox(topic, payload) VALUES"
                     " ('t', zeroblob(3000))");
}

/* Copies the whole WAL to the database file. */
static void checkpoint(struct db *db)
{
    int in_wal = -1;
    int done = -1;

    assert_ok(postbag__checkpoint(db, &in_wal, &done));
    assert_int_equal(done, in_wal);
}

static int64_t frames(struct db *db)
{
    int64_t count = -1;

    assert_ok(postbag__wal_frames(db, &count));
    return count;
}

/* Returns SQLite's own count of the WAL's frames. It runs a checkpoint to get
 * that count. */
static int64_t true_frames(struct sqlite3 *app)
{
    int count = -1;

    assert_int_equal(sqlite3_wal_checkpoint_v2(
                         app, "main", SQLITE_CHECKPOINT_PASSIVE, &count, NULL),
        SQLITE_OK);
    return count;
}

/* ---- frames and bytes ---- */

CASE(test_wal_frame_count_equals_the_count_of_sqlite)
{
    static const int counts[] = {1, 2, 3, 7, 20, 100, 5};

    for (size_t i = 0; i < COUNT(counts); i++) {
        int64_t ours;

        /* The next put restarts the WAL and overwrites its old frames. */
        checkpoint(&w->db);
        put(w->t.app, counts[i]);
        ours = frames(&w->db);
        assert_true(ours >= counts[i]);
        assert_int_equal(ours, true_frames(w->t.app));
    }
}

PLAIN_CASE(test_wal_frame_count_is_correct_for_any_page_size)
{
    static const int sizes[] = {512, 1024, 4096, 65536};

    for (size_t i = 0; i < COUNT(sizes); i++) {
        struct tempdb t;
        struct db db;

        tempdb_make(&t);
        assert_int_equal(sqlite3_open(t.path, &t.app), SQLITE_OK);
        sql_run(t.app,
            "PRAGMA page_size = %d; PRAGMA journal_mode = WAL;"
            "CREATE TABLE t(v); INSERT INTO t VALUES (zeroblob(200000))",
            sizes[i]);
        assert_ok(postbag__db_open(&db, t.path, DB_WRITE, DB_NORMAL, 0));
        assert_true(frames(&db) >= 200000 / sizes[i]);
        assert_int_equal(frames(&db), true_frames(t.app));
        postbag__db_close(&db);
        tempdb_remove(&t);
    }
}

PLAIN_CASE(test_frames_and_bytes_are_zero_without_a_wal)
{
    sqlite3 *memory;
    struct db db = {0};
    int64_t size = -1;

    assert_int_equal(sqlite3_open(":memory:", &memory), SQLITE_OK);
    db.handle = memory;
    assert_int_equal(frames(&db), 0);
    assert_ok(postbag__wal_bytes(&db, &size));
    assert_int_equal(size, 0);
    assert_int_equal(sqlite3_close(memory), SQLITE_OK);
}

CASE(test_wal_bytes_equal_the_size_of_the_wal_file)
{
    char path[sizeof(w->t.path) + 4];
    struct stat file;
    int64_t size;

    put(w->t.app, 20);
    (void)snprintf(path, sizeof(path), "%s-wal", w->t.path);
    assert_int_equal(stat(path, &file), 0);
    assert_ok(postbag__wal_bytes(&w->db, &size));
    assert_int_equal(size, file.st_size);
    assert_true(size > 20 * 3000);
}

/* NOLINTNEXTLINE(readability-non-const-parameter): the type of xFileSize */
static int refuse_size(sqlite3_file *file, sqlite3_int64 *out)
{
    (void)file;
    (void)out;
    return SQLITE_IOERR_FSTAT;
}

/* postbag__guard_open gives the connection a port. From then on, Postbag must ask
 * that port for the WAL's size. SQLite's xFileSize would also read the file's
 * timestamps, which can cause extra disk writes on Linux. The test makes xFileSize
 * fail, so that any call to it is noticed. */
CASE_WITH(
    set_up, tear_down, test_wal_size_is_read_through_the_port_without_xfilesize)
{
    struct world *w = *state;
    sqlite3_file *wal = postbag__db_wal(&w->db);
    const sqlite3_io_methods *real = wal->pMethods;
    static sqlite3_io_methods methods;
    int64_t committed;

    methods = *real;
    methods.xFileSize = refuse_size;
    assert_ok(postbag__guard_open(&w->db, postbag_linux_port()));
    wal->pMethods = &methods;
    test_wal_frame_count_equals_the_count_of_sqlite(state);
    test_wal_bytes_equal_the_size_of_the_wal_file(state);
    committed = frames(&w->db);
    sql_run(w->t.app, "PRAGMA cache_size = 2; BEGIN");
    put(w->t.app, 100);
    assert_true(frames(&w->db) > committed + 50);
    sql_run(w->t.app, "COMMIT");
    wal->pMethods = real;
}

CASE_WITH(set_up, tear_down,
    test_wal_size_is_correct_with_a_port_that_has_no_file_size)
{
    static struct postbag_port port;
    struct world *w = *state;

    port = *postbag_linux_port();
    port.file_size = NULL;
    assert_ok(postbag__guard_open(&w->db, &port));
    test_wal_bytes_equal_the_size_of_the_wal_file(state);
}

/* ---- sync ---- */

static unsigned syncs;
static int sync_rc;

static int count_sync(sqlite3_file *file, int flags)
{
    (void)file;
    (void)flags;
    syncs++;
    return sync_rc;
}

/* From now on, syncs of the connection's WAL are counted and skipped. */
static void count_syncs(struct db *db, sqlite3_io_methods *methods)
{
    sqlite3_file *wal = NULL;

    assert_int_equal(sqlite3_file_control(db->handle, "main",
                         SQLITE_FCNTL_JOURNAL_POINTER, &wal),
        SQLITE_OK);
    *methods = *wal->pMethods;
    methods->xSync = count_sync;
    wal->pMethods = methods;
    syncs = 0;
    sync_rc = SQLITE_OK;
}

CASE(test_sync_wal_calls_xsync_once)
{
    static sqlite3_io_methods methods;

    count_syncs(&w->db, &methods);
    assert_ok(postbag__sync_wal(&w->db));
    assert_int_equal(syncs, 1);
}

CASE(test_failed_wal_sync_is_reported_as_eio)
{
    static sqlite3_io_methods methods;

    count_syncs(&w->db, &methods);
    sync_rc = SQLITE_IOERR_FSYNC;
    assert_int_equal(postbag__sync_wal(&w->db), POSTBAG_EIO);
    assert_int_equal(w->db.fault.cause, SQLITE_IOERR_FSYNC);
}

PLAIN_CASE(test_sync_wal_succeeds_if_there_is_no_wal)
{
    sqlite3 *memory;
    struct db db = {0};

    assert_int_equal(sqlite3_open(":memory:", &memory), SQLITE_OK);
    db.handle = memory;
    assert_ok(postbag__sync_wal(&db));
    assert_int_equal(sqlite3_close(memory), SQLITE_OK);
}

CASE(test_commit_syncs_the_wal_only_if_synchronous_is_set_to_full)
{
    static sqlite3_io_methods methods;

    /* The first write may sync the WAL's header, so do it before counting. */
    put(w->db.handle, 1);
    count_syncs(&w->db, &methods);
    assert_ok(postbag__begin(&w->db, DB_NORMAL));
    put(w->db.handle, 1);
    assert_ok(postbag__commit(&w->db));
    assert_int_equal(syncs, 0);
    assert_ok(postbag__begin(&w->db, DB_FULL));
    put(w->db.handle, 1);
    assert_ok(postbag__commit(&w->db));
    assert_int_equal(syncs, 1);
}

int main(void)
{
    return run_cases();
}
