/* SPDX-License-Identifier: MIT */
/* Tests the relay while another writer almost always holds the write lock. */
#include "housekeeper_helpers.h"

#define CASE(name) CASE_WITH(bench_set_up, bench_tear_down, name)

enum { MESSAGES = 3000 };

static sqlite3 *app;
static sqlite3_vfs sleeper;
static int sleeps;

/* Replaces SQLite's sleep between attempts to get a lock. At every 50th sleep, the
 * application commits and so releases the write lock. The relay therefore gets the
 * lock only if it keeps trying. */
static int commit_during_sleep(sqlite3_vfs *vfs, int us)
{
    (void)vfs;
    if (++sleeps % 50 == 0)
        sql_run(app, "COMMIT");
    return us;
}

static struct relay *start_and_count_sleeps(struct bench *b)
{
    start(b)->out->auto_settle = 1;
    app = b->w.t.app;
    sleeper = *sqlite3_vfs_find(NULL);
    sleeper.zName = "sleeper";
    sleeper.xSleep = commit_during_sleep;
    sleeps = 0;
    assert_int_equal(sqlite3_vfs_register(&sleeper, 1), SQLITE_OK);
    return &b->r;
}

static int64_t saved_cursor(void)
{
    return sql_get(app, "SELECT acked FROM outbox_cursor WHERE lane = 0");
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

CASE(test_relay_saves_progress_beside_a_writer_that_never_pauses)
{
    struct relay *r = start_and_count_sleeps(*state);

    for (int i = 0; i < MESSAGES / 10; i++) {
        int64_t sent;

        step_beside_transaction(r, 10);
        sent = (int64_t)postbag__sender_status(r->sender).sends;
        /* After a crash, the relay would resend every row above the saved cursor.
         * So that cursor must stay close to the last row sent. */
        assert_true(
            sent - saved_cursor() <= 3 * (int64_t)window_base(&r->config) + 1);
    }
    (void)sqlite3_vfs_unregister(&sleeper);
    assert_true(saved_cursor() >= MESSAGES * 95 / 100);
    assert_true(log_rows(*state) < 6 * PURGE_ROWS);
}

CASE(test_relay_does_not_block_while_a_writer_keeps_a_transaction_open)
{
    struct relay *r = start_and_count_sleeps(*state);

    relay_put(r, "t", 500);
    sql_run(app, "BEGIN IMMEDIATE");
    relay_run_ms(r, 1000);
    (void)sqlite3_vfs_unregister(&sleeper);
    assert_int_equal(sleeps, 0);
    sql_run(app, "COMMIT");
}

int main(void)
{
    return run_cases();
}
