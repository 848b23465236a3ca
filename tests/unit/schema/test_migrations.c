/* SPDX-License-Identifier: MIT */
/*
 * No step of any migration holds the write lock for long, whatever waits: by
 * the pages that it reads and writes.  The times are told, not judged.
 */
#include <sqlite3.h>
#include <stdlib.h>
#include <time.h>

#include "old_tables.h"
#include "postbag/linux.h"
#include "schema/migrations.h"

enum { MOST_READ = 200, MOST_WRITTEN = 48 };

struct cost {
    int read, written; /* the most of one transaction */
    int64_t count, begun_us, sum_us, most_us;
    int64_t begun_cpu_us, most_cpu_us; /* what a busy machine does not add to */
};

/* Since it was last asked. */
static int pages(struct db *db, int which)
{
    int now;
    int most;

    assert_int_equal(
        sqlite3_db_status(db->handle, which, &now, &most, 1), SQLITE_OK);
    return now;
}

static void start(struct cost *c, struct db *db)
{
    (void)pages(db, SQLITE_DBSTATUS_CACHE_MISS);
    (void)pages(db, SQLITE_DBSTATUS_CACHE_WRITE);
    c->begun_cpu_us = clock();
    c->begun_us = postbag_linux_port()->mono_us(NULL);
}

static void stop(struct cost *c, struct db *db)
{
    int64_t us = postbag_linux_port()->mono_us(NULL) - c->begun_us;
    int64_t cpu_us = clock() - c->begun_cpu_us;
    int read = pages(db, SQLITE_DBSTATUS_CACHE_MISS);
    int written = pages(db, SQLITE_DBSTATUS_CACHE_WRITE);

    c->read = read > c->read ? read : c->read;
    c->written = written > c->written ? written : c->written;
    c->most_us = us > c->most_us ? us : c->most_us;
    c->most_cpu_us = cpu_us > c->most_cpu_us ? cpu_us : c->most_cpu_us;
    c->sum_us += us;
    c->count++;
}

static void judge(struct cost *c, const char *step)
{
    (void)printf("%-8s %5lld times, mean %lld us; at most %lld us,"
                 " %lld us of CPU, %d pages read, %d written\n",
        step, (long long)c->count, (long long)(c->sum_us / c->count),
        (long long)c->most_us, (long long)c->most_cpu_us, c->read, c->written);
    assert_in_range(c->read, 0, MOST_READ);
    assert_in_range(c->written, 1, MOST_WRITTEN);
    *c = (struct cost){0};
}

static void migrate(struct bench *b, int rows, int bytes)
{
    struct cost c = {0};
    struct db db;
    int is_done;

    (void)printf(
        "SQLite %s, %d rows of %d bytes\n", sqlite3_libversion(), rows, bytes);
    old_tables(b, &db, rows, bytes);
    assert_true(sql_get(b->w.t.app, "PRAGMA page_count") / 2 > MOST_READ);
    start(&c, &db);
    assert_ok(postbag__schema_ensure(&db, 0));
    stop(&c, &db);
    judge(&c, "expand");
    do {
        start(&c, &db);
        is_done = fill(b, &db);
        stop(&c, &db);
        assert_in_range(is_done, 0, 1);
        assert_in_range(c.count, 1, rows);
    } while (!is_done);
    judge(&c, "backfill");
    assert_int_equal(filled(b), rows);
    sql_run(b->w.t.app, "PRAGMA wal_checkpoint"); /* as a relay has */
    start(&c, &db);
    assert_ok(postbag__schema_contract(&db, 1, postbag__migration_count()));
    stop(&c, &db);
    judge(&c, "contract");
    postbag__db_close(&db);
}

static void test_migrations_of_many_rows_take_small_steps(void **state)
{
    migrate(*state, getenv("POSTBAG_PROVE") == NULL ? 10000 : 1000000, 150);
}

static void test_migrations_of_large_rows_take_small_steps(void **state)
{
    migrate(*state, 60, 30000);
}

/* A migration expires the connection's prepared ROLLBACK. */
static void test_a_migrated_connection_rolls_back_without_memory(void **state)
{
    struct db db;

    old_tables(*state, &db, 1, 10);
    assert_ok(postbag__schema_ensure(&db, 0));
    assert_ok(postbag__begin(&db, DB_NORMAL));
    (void)sqlite3_hard_heap_limit64(1);
    postbag__rollback(&db);
    (void)sqlite3_hard_heap_limit64(0);
    assert_false(postbag__in_transaction(&db));
    postbag__db_close(&db);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH(test_migrations_of_many_rows_take_small_steps),
        BENCH(test_migrations_of_large_rows_take_small_steps),
        BENCH(test_a_migrated_connection_rolls_back_without_memory),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
