/* SPDX-License-Identifier: MIT */
/* Tests how long a connection waits for another connection's lock.  A mock VFS
 * counts the sleeps instead of sleeping. */
#include <sqlite3.h>

#include "db/db.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

static struct {
    sqlite3_vfs vfs;
    /* `holder` has the write lock. It commits after `lets_go_after` sleeps, or
     * never if that number is 0. */
    sqlite3 *holder;
    unsigned lets_go_after;
    unsigned sleeps;
    int64_t slept_us;
    int extra_us; /* each sleep lasts this much longer than it should */
} sleeper;

static int count_sleep(sqlite3_vfs *vfs, int us)
{
    (void)vfs;
    assert_in_range(us, 200, 1000);
    sleeper.slept_us += us + sleeper.extra_us;
    if (++sleeper.sleeps == sleeper.lets_go_after)
        sql_run(sleeper.holder, "COMMIT");
    return us;
}

static int read_clock(sqlite3_vfs *vfs, sqlite3_int64 *ms_out)
{
    (void)vfs;
    *ms_out = sleeper.slept_us / 1000;
    return SQLITE_OK;
}

static int set_up(void **state)
{
    static struct tempdb t;

    memset(&sleeper, 0, sizeof(sleeper));
    sleeper.vfs = *sqlite3_vfs_find(NULL);
    sleeper.vfs.zName = "sleeper";
    sleeper.vfs.xSleep = count_sleep;
    sleeper.vfs.xCurrentTimeInt64 = read_clock;
    tempdb_make(&t);
    *state = &t;
    return sqlite3_vfs_register(&sleeper.vfs, 1);
}

static int tear_down(void **state)
{
    tempdb_remove(*state);
    return sqlite3_vfs_unregister(&sleeper.vfs);
}

/* Begins a transaction while the application holds the write lock. */
static int begin_beside(
    struct tempdb *t, uint32_t busy_ms, unsigned lets_go_after)
{
    struct db db;
    int err;

    assert_ok(postbag__db_open(&db, t->path, DB_CREATE, DB_NORMAL, busy_ms));
    t->app = tempdb_connect(t);
    sql_run(t->app, "BEGIN IMMEDIATE");
    sleeper.sleeps = 0;
    sleeper.slept_us = 0;
    sleeper.holder = t->app;
    sleeper.lets_go_after = lets_go_after;
    err = postbag__begin(&db, DB_NORMAL);
    postbag__rollback(&db);
    postbag__db_close(&db);
    if (lets_go_after == 0)
        sql_run(t->app, "COMMIT");
    return err;
}

CASE(test_busy_wait_gives_up_after_about_the_timeout)
{
    assert_int_equal(begin_beside(*state, 1000, 0), POSTBAG_EBUSY);
    assert_in_range(sleeper.slept_us, 900 * 1000, 1100 * 1000);
}

CASE(test_busy_timeout_of_zero_does_not_wait)
{
    assert_int_equal(begin_beside(*state, 0, 0), POSTBAG_EBUSY);
    assert_int_equal(sleeper.sleeps, 0);
}

CASE(test_busy_wait_ends_when_the_lock_is_free)
{
    assert_ok(begin_beside(*state, 1000, 5));
    assert_int_equal(sleeper.sleeps, 5);
}

CASE(test_busy_wait_without_a_port_ends_in_time_although_sleeps_are_long)
{
    sleeper.extra_us = 10 * 1000;
    assert_int_equal(begin_beside(*state, 1000, 0), POSTBAG_EBUSY);
    assert_in_range(sleeper.slept_us, 1000 * 1000, 1020 * 1000);
}

int main(void)
{
    return run_cases();
}
