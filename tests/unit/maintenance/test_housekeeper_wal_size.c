/* SPDX-License-Identifier: MIT */
/* An oversized WAL file is cut, but never below its prepared size. */
#include <sqlite3.h>
#include <sys/stat.h>

#include "postbag/prepare.h"
#include "relay.h"
#include "unit.h"

enum { MIB = 1024 * 1024 };

static int64_t wal_bytes(struct bench *b)
{
    char path[200];
    struct stat st;

    (void)snprintf(path, sizeof(path), "%s-wal", b->w.t.path);
    assert_int_equal(stat(path, &st), 0);
    return st.st_size;
}

static void peak(struct bench *b)
{
    sql_run(b->w.t.app, "PRAGMA wal_autocheckpoint=0;"
                        "CREATE TABLE big AS SELECT zeroblob(12000000)");
    assert_true(wal_bytes(b) > 11 * MIB);
}

static int64_t prepare(struct bench *b, int64_t bytes)
{
    const struct postbag_admin_config config = {.struct_size = sizeof(config),
        .db_path = b->w.t.path,
        .port = &b->w.sim.port};

    assert_int_equal(sqlite3_close(b->w.t.app), SQLITE_OK);
    assert_ok(postbag_prepare(&config, 0, bytes, NULL));
    b->w.t.app = tempdb_connect(&b->w.t);
    return wal_bytes(b);
}

static void assert_cut_and_idle(struct bench *b)
{
    relay_run_ms(&b->r, 20000);
    assert_in_range(wal_bytes(b), 4 * MIB, 5 * MIB);
    assert_int_equal(
        postbag__housekeeper_deadline(&b->r.e.housekeeper), INT64_MAX);
    assert_string_equal(sql_text(b->w.t.app, "PRAGMA integrity_check"), "ok");
    assert_int_equal(b->r.errors, 0);
}

static void test_peak_before_the_start_is_cut(void **state)
{
    struct bench *b = *state;

    peak(b);
    (void)bench_up(b);
    assert_cut_and_idle(b);
}

static void test_peak_is_cut_on_a_sqlite_without_the_reset_bug(void **state)
{
    struct bench *b = *state;
    struct housekeeper *h = &bench_up(b)->e.housekeeper;

    postbag__rollback(&h->pins);
    h->is_pinned = 0;
    h->is_sound = 1;
    peak(b);
    assert_cut_and_idle(b);
}

static void test_cut_waits_for_a_reader_without_writing(void **state)
{
    struct bench *b = *state;
    struct sqlite3 *reader = tempdb_connect(&b->w.t);
    uint32_t commits;

    (void)bench_up(b);
    peak(b);
    sql_run(reader, "BEGIN");
    assert_int_equal(sql_get(reader, "SELECT count(*) FROM big"), 1);
    relay_run_ms(&b->r, 1000);
    commits = b->r.e.db.commits;
    relay_idle_ms(&b->r, 60000);
    assert_int_equal(b->r.e.db.commits, commits);
    assert_true(wal_bytes(b) > 11 * MIB);
    assert_int_equal(sqlite3_close(reader), SQLITE_OK);
    assert_cut_and_idle(b);
}

static void test_large_prepared_wal_keeps_its_size(void **state)
{
    struct bench *b = *state;
    int64_t prepared = prepare(b, 7 * MIB);

    relay_run_ms(bench_up(b), 20000);
    assert_int_equal(wal_bytes(b), prepared);
    peak(b);
    relay_run_ms(&b->r, 20000);
    assert_in_range(wal_bytes(b), prepared, 8 * MIB);
}

static void test_prepared_wal_survives_a_full_disk(void **state)
{
    struct bench *b = *state;
    int64_t prepared = prepare(b, 0);

    postbag__housekeeper_note_full(&bench_up(b)->e.housekeeper);
    relay_run_ms(&b->r, 1000);
    assert_int_equal(wal_bytes(b), prepared);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH(test_peak_before_the_start_is_cut),
        BENCH(test_peak_is_cut_on_a_sqlite_without_the_reset_bug),
        BENCH(test_cut_waits_for_a_reader_without_writing),
        BENCH(test_large_prepared_wal_keeps_its_size),
        BENCH(test_prepared_wal_survives_a_full_disk),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
