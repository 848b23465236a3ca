/* SPDX-License-Identifier: MIT */
/* Exactly one relay per database does the housekeeping, such as checkpoints. */
#include "housekeeper_helpers.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

/* Writes a long WAL, which only the relay that does the housekeeping will
 * checkpoint. */
static void write_long_wal(struct bench *b)
{
    sql_run(b->w.t.app, "PRAGMA wal_autocheckpoint=0;"
                        "CREATE TABLE big AS SELECT zeroblob(2000000)");
}

static int has_long_wal(const struct bench *b)
{
    return wal_frames(b) - copied_frames(b) > 2000000 / PAGE_BYTES;
}

static int is_failing(struct relay *r)
{
    struct postbag_stats stats = {.struct_size = sizeof(stats)};

    postbag__meter_read(&r->e.shared.meter, &stats);
    return (int)stats.housekeeping_failing.count;
}

CASE(test_second_relay_does_the_housekeeping_when_the_first_dies)
{
    struct relay *first = start(b);
    struct relay second;

    relay_init(&second, &b->w);
    relay_open(&second);
    write_long_wal(b);
    relay_run_ms(&second, 30 * 1000);
    assert_true(has_long_wal(b));
    assert_false(is_failing(&second));
    relay_kill(first);
    relay_run_ms(&second, 6 * 1000);
    assert_false(has_long_wal(b));
    relay_close(&second);
}

CASE(test_relay_reports_a_failed_housekeeping_lock_until_a_retry_succeeds)
{
    struct relay *r = &b->r;

    b->w.sim.fails[SIM_LOCK_FILE] = POSTBAG_ENOSPC;
    relay_open(r);
    write_long_wal(b);
    relay_run_ms(r, 1000);
    assert_true(has_long_wal(b));
    assert_has(r->log, "housekeeping");
    /* The relay must keep reporting the failure while it waits to try the lock file
     * again. */
    relay_idle_ms(r, 3000);
    assert_true(is_failing(r));
    b->w.sim.fails[SIM_LOCK_FILE] = 0;
    relay_idle_ms(r, 6000);
    assert_false(has_long_wal(b));
    assert_false(is_failing(r));
}

CASE(test_idle_relay_plans_no_wake_up_for_housekeeping)
{
    relay_run_ms(start(b), 11 * 1000);
    assert_no_wake_up_planned(b);
}

static int64_t commands_after_two_hours(struct bench *b, int is_damaged)
{
    const struct housekeeper_news news = {
        .has_changed = 1, .is_damaged = is_damaged};

    for (int i = 0; i < 120; i++) {
        sim_pass_ms(&b->w.sim, 60 * 1000);
        assert_ok(postbag__housekeeper_step(
            &b->r.e.housekeeper, b->w.sim.mono_us, &news));
    }
    return sql_get(
        b->w.t.app, "SELECT count(*) FROM inbox WHERE state = 'dead'");
}

CASE(test_no_dead_command_is_discarded_while_the_database_is_damaged)
{
    b->r.options.inbox_dead_max_rows = 100;
    (void)start(b);
    sql_run(b->w.t.app,
        "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 200)"
        " INSERT INTO inbox(consumer, id, state, received_ms)"
        " SELECT 'a', 'id' || i, 'dead', 1 FROM n");
    assert_int_equal(commands_after_two_hours(b, 1), 200);
    assert_int_equal(commands_after_two_hours(b, 0), 100);
}

int main(void)
{
    return run_cases();
}
