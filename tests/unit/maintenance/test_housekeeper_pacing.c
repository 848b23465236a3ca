/* SPDX-License-Identifier: MIT */
/* The relay beside a busy writer: checkpoints, the write lock and the purge. */
#include <sqlite3.h>

#include "relay.h"
#include "unit.h"

enum { BACKLOG = 3000, PURGE_ROWS = 256 };

static sqlite3 *app;

static int64_t log_rows(void)
{
    return sql_get(app, "SELECT count(*) FROM outbox");
}

static int64_t first_row(void)
{
    return sql_get(app, "SELECT min(seq) FROM outbox");
}

static int64_t saved_cursor(void)
{
    return sql_get(app, "SELECT acked FROM outbox_cursor WHERE lane = 0");
}

static struct relay *start(struct bench *b)
{
    struct relay *r = bench_up(b);

    app = b->w.t.app;
    (void)sql_text(app, "PRAGMA wal_autocheckpoint=0");
    r->out->auto_settle = 1;
    return r;
}

/* ---- checkpoints on an SQLite without the WAL-reset bug ---- */

static int checkpoints;
static int commits_in_checkpoints;

static int commit_instead_of_sync(sqlite3_file *file, int flags)
{
    (void)file;
    (void)flags;
    checkpoints++;
    commits_in_checkpoints += sqlite3_exec(app, "UPDATE state SET n = n + 1",
                                  NULL, NULL, NULL) == SQLITE_OK;
    return SQLITE_OK;
}

/* The writer tries to commit while each checkpoint syncs the file. */
static struct relay *start_on_fixed_sqlite(struct bench *b)
{
    static sqlite3_io_methods methods;
    struct relay *r = start(b);
    sqlite3_file *file = postbag__db_file(&r->e.housekeeper.own);

    postbag__rollback(&r->e.housekeeper.pins);
    r->e.housekeeper.is_pinned = 0;
    r->e.housekeeper.is_sound = 1;
    sql_run(app, "CREATE TABLE state AS SELECT 0 AS n");
    (void)sqlite3_busy_timeout(app, 0);
    methods = *file->pMethods;
    methods.xSync = commit_instead_of_sync;
    file->pMethods = &methods;
    checkpoints = 0;
    commits_in_checkpoints = 0;
    return r;
}

static void update_state(struct relay *r, int commits)
{
    for (int i = 0; i < commits; i++) {
        sql_run(app, "UPDATE state SET n = n + 1");
        relay_step(r);
    }
}

static void test_wal_restarts_despite_commits_during_checkpoints(void **state)
{
    struct bench *b = *state;

    b->r.options.checkpoint_frames = 32;
    update_state(start_on_fixed_sqlite(b), 10 * 32);
    assert_in_range(checkpoints, 9, 12);
}

static void test_long_wal_is_copied_while_writers_commit(void **state)
{
    struct relay *r = start_on_fixed_sqlite(*state);

    sql_run(app, "CREATE TABLE big AS SELECT zeroblob(1100 * 4096)");
    update_state(r, 3);
    assert_int_equal(commits_in_checkpoints, 1);
    assert_true(r->e.housekeeper.frames < 10);
}

/* ---- a writer that never pauses ---- */

static sqlite3_vfs sleeper;
static int sleeps;

/* The lock is free only for a relay that keeps trying. */
static int commit_during_sleep(sqlite3_vfs *vfs, int us)
{
    (void)vfs;
    if (++sleeps % 50 == 0)
        sql_run(app, "COMMIT");
    return us;
}

static void watch_sleeps(void)
{
    sleeper = *sqlite3_vfs_find(NULL);
    sleeper.zName = "sleeper";
    sleeper.xSleep = commit_during_sleep;
    sleeps = 0;
    assert_int_equal(sqlite3_vfs_register(&sleeper, 1), SQLITE_OK);
}

static void step_beside_transaction(struct relay *r, int puts)
{
    sql_run(app, "BEGIN IMMEDIATE");
    relay_put(r, "t", puts);
    sim_pass_ms(&r->world->sim, 3);
    relay_step(r);
    r->out->count = 0;
    if (!sqlite3_get_autocommit(app))
        sql_run(app, "COMMIT");
}

static void test_relay_keeps_up_with_a_writer_that_never_pauses(void **state)
{
    struct relay *r = start(*state);

    watch_sleeps();
    for (int i = 0; i < BACKLOG / 10; i++) {
        int64_t sent;

        step_beside_transaction(r, 10);
        sent = (int64_t)postbag__sender_status(r->sender).sends;
        /* what a crash would send again */
        assert_true(sent - saved_cursor() <= 3 * (int64_t)r->config.window + 1);
    }
    (void)sqlite3_vfs_unregister(&sleeper);
    assert_true(saved_cursor() >= BACKLOG * 95 / 100);
    assert_true(log_rows() < 6 * (int64_t)PURGE_ROWS);
}

static void test_relay_does_not_wait_for_one_long_transaction(void **state)
{
    struct relay *r = start(*state);

    relay_put(r, "t", 500);
    watch_sleeps();
    sql_run(app, "BEGIN IMMEDIATE");
    relay_run_ms(r, 1000);
    (void)sqlite3_vfs_unregister(&sleeper);
    assert_int_equal(sleeps, 0);
    sql_run(app, "COMMIT");
}

/* ---- the purge ---- */

static void commit_for_ms(struct relay *r, int ms, int puts_each_50_ms)
{
    for (; ms > 0; ms -= 50) {
        relay_put(r, "t", puts_each_50_ms);
        relay_run_ms(r, 50);
        if (r->out->in_flight == 0)
            r->out->count = 0; /* empty the record of sends */
    }
}

/* A backlog has built up, and the broker begins to answer.  With keep_rows the
 * log is not truncated, so its rows are deleted one by one. */
static struct relay *start_drain(struct bench *b)
{
    struct relay *r;

    b->r.options.keep_rows = 1;
    r = start(b);
    r->out->auto_settle = 0;
    commit_for_ms(r, BACKLOG / 100 * 50, 100);
    r->out->auto_settle = 1;
    (void)fake_settle_all(r->out, 0);
    return r;
}

static void test_purge_is_paced_until_the_writer_stops(void **state)
{
    struct relay *r = start_drain(*state);

    commit_for_ms(r, 2000, 1);
    assert_true(saved_cursor() >= BACKLOG);
    assert_in_range(first_row(), 2 * PURGE_ROWS, 4 * PURGE_ROWS);
    relay_idle_ms(r, 2500);
    assert_true(log_rows() <= PURGE_ROWS);
}

static void test_paced_purge_gains_on_a_fast_writer(void **state)
{
    struct relay *r = start_drain(*state);

    commit_for_ms(r, 2500, 100);
    assert_true(log_rows() < 3 * (int64_t)PURGE_ROWS);
}

static void test_purge_is_not_paced_when_room_is_short(void **state)
{
    struct relay *r = start_drain(*state);

    r->world->sim.room.free_bytes = 4000000;
    commit_for_ms(r, 2000, 1);
    assert_true(log_rows() <= PURGE_ROWS);
}

/* Otherwise the log would grow from one short run to the next. */
static void test_purge_is_not_paced_for_the_last_relays_rows(void **state)
{
    struct bench *b = *state;
    struct relay *r = start_drain(b);

    commit_for_ms(r, 2000, 1);
    relay_close(r);
    relay_init(r, &b->w);
    commit_for_ms(start(b), 200, 1);
    assert_true(log_rows() <= PURGE_ROWS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH(test_wal_restarts_despite_commits_during_checkpoints),
        BENCH(test_long_wal_is_copied_while_writers_commit),
        BENCH(test_purge_is_paced_until_the_writer_stops),
        BENCH(test_paced_purge_gains_on_a_fast_writer),
        BENCH(test_purge_is_not_paced_when_room_is_short),
        BENCH(test_purge_is_not_paced_for_the_last_relays_rows),
        BENCH(test_relay_does_not_wait_for_one_long_transaction),
        BENCH(test_relay_keeps_up_with_a_writer_that_never_pauses),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
