/* SPDX-License-Identifier: MIT */
/* Tests how long the engine keeps done and dead commands, and how many. */
#include "inbox/inbox_retention.h"

#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static int64_t in_state(struct bench *b, const char *name)
{
    return sql_get(
        b->w.t.app, "SELECT count(*) FROM inbox WHERE state = '%s'", name);
}

/*
 * Puts a message and runs the relay for 11 s, and does this `times` times. The put
 * only serves to change the database, because a change prompts the engine to purge
 * the inbox.
 */
static void run_with_changes(struct relay *r, int times)
{
    for (int i = 0; i < times; i++) {
        relay_put(r, "t", 1);
        relay_run_ms(r, 11 * 1000);
    }
}

static void put_dead(struct bench *b)
{
    sql_run(b->w.t.app,
        "WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
        " SELECT i + 1 FROM n WHERE i < 200)"
        " INSERT INTO inbox(consumer, id, state, payload, received_ms)"
        " SELECT 'c', randomblob(8), 'dead', '', 1 FROM n");
}

CASE(test_dead_commands_are_limited_to_inbox_dead_max_rows)
{
    struct relay *r;

    b->r.options.inbox_dead_max_rows = 3;
    r = bench_up(b);
    put_dead(b);
    run_with_changes(r, 4);
    assert_int_equal(in_state(b, "dead"), 3);
}

CASE(test_discarded_dead_commands_are_logged_once_a_minute)
{
    struct relay *r;

    b->r.options.inbox_dead_max_rows = 3;
    r = bench_up(b);
    /* Let the broker acknowledge messages. Otherwise warnings about the link would
     * fill the log. */
    r->out->auto_settle = 1;
    put_dead(b);
    run_with_changes(r, 2);
    assert_has(r->log, "64 dead commands were discarded");
    assert_null(strstr(r->log, "5 dead commands were discarded"));
    put_dead(b);
    relay_idle_ms(r, 70 * 1000);
    assert_has(r->log, "333 dead commands were discarded");
    r->log[0] = '\0';
    put_dead(b);
    run_with_changes(r, 2);
    assert_null(strstr(r->log, "discarded"));
    postbag__engine_shut(&r->e);
    assert_has(r->log, "200 dead commands were discarded");
}

/* Inserts 1100 commands that became done just now. */
static void put_done(struct bench *b)
{
    sql_run(b->w.t.app,
        "WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
        " SELECT i + 1 FROM n WHERE i < 1100)"
        " INSERT INTO inbox(consumer, id, state, received_ms, processed_ms,"
        "  boot, mono_ms) SELECT 'c', randomblob(8), 'done', 5000, 5000, boot,"
        "  %lld FROM n, outbox_dest WHERE name = 'main'",
        (long long)(b->w.sim.mono_us / 1000));
}

/*
 * The wall clock is not set, so the engine measures the commands' age on the
 * monotonic clock. It keeps the newest 1000 commands whatever their age.
 */
CASE(test_done_commands_are_purged_after_inbox_keep_s)
{
    struct relay *r;

    b->w.sim.wall_ms = 5000;
    b->r.options.inbox_keep_s = 60;
    r = bench_up(b);
    put_done(b);
    run_with_changes(r, 4);
    assert_int_equal(in_state(b, "done"), 1100);
    run_with_changes(r, 4);
    assert_int_equal(in_state(b, "done"), 1000);
}

static void pass_days(struct bench *b, int days)
{
    sim_pass_ms(&b->w.sim, days * INT64_C(86400000));
    run_with_changes(&b->r, 4);
}

static void assert_kept_for_days(struct bench *b, int days)
{
    (void)bench_up(b);
    put_done(b);
    pass_days(b, days - 1);
    assert_int_equal(in_state(b, "done"), 1100);
    pass_days(b, 1);
    assert_int_equal(in_state(b, "done"), 1000);
}

CASE(test_done_commands_are_kept_30_days_if_session_expiry_is_30_days)
{
    b->r.options.session_expiry_s = 30 * 86400;
    assert_kept_for_days(b, 30);
}

CASE(test_default_retention_is_at_least_a_week)
{
    b->r.options.session_expiry_s = 3600;
    assert_kept_for_days(b, 7);
}

CASE(test_inbox_keep_s_applies_even_if_the_session_expiry_is_longer)
{
    b->r.options.session_expiry_s = 30 * 86400;
    b->r.options.inbox_keep_s = 7 * 86400;
    assert_kept_for_days(b, 7);
}

CASE(test_done_commands_are_not_purged_by_age_if_the_session_never_expires)
{
    b->r.options.session_expiry_s = INT32_MAX;
    b->r.options.inbox_done_max_rows = 1050;
    (void)bench_up(b);
    put_done(b);
    pass_days(b, 20 * 365);
    assert_int_equal(in_state(b, "done"), 1050);
}

/*
 * The commands became done in this boot, so they age by the monotonic clock. Moving
 * the wall clock a year ahead must not purge them.
 */
CASE(test_jump_of_the_wall_clock_does_not_purge_done_commands)
{
    struct relay *r;

    b->r.options.inbox_keep_s = 3600;
    r = bench_up(b);
    put_done(b);
    sql_run(b->w.t.app, "UPDATE inbox SET processed_ms = %lld",
        (long long)b->w.sim.wall_ms);
    b->w.sim.wall_ms += INT64_C(365) * 86400 * 1000;
    run_with_changes(r, 4);
    assert_int_equal(in_state(b, "done"), 1100);
}

CASE(test_excess_done_commands_are_purged_and_logged_once)
{
    struct relay *r;

    b->r.options.inbox_done_max_rows = 1050;
    r = bench_up(b);
    /* Let the broker acknowledge messages. Otherwise warnings about the link would
     * fill the log. */
    r->out->auto_settle = 1;
    put_done(b);
    run_with_changes(r, 4);
    assert_int_equal(in_state(b, "done"), 1050);
    assert_has(r->log, "50 done commands more than inbox_done_max_rows (1050)");
    assert_has(r->log, "inbox_keep_s (604800)");
    r->log[0] = '\0';
    put_done(b);
    run_with_changes(r, 6);
    assert_int_equal(in_state(b, "done"), 1050);
    assert_null(strstr(r->log, "inbox_done_max_rows"));
}

static struct relay *bench_up_narrow(struct bench *b)
{
    b->r.options.inbox_done_max_rows = 1000;
    b->r.options.inbox_dead_max_rows = 3;
    return bench_up(b);
}

/*
 * The engine purges batch after batch until the inbox is within its limits,
 * although the database does not change again. It does the same after a restart.
 */
CASE(test_row_limits_are_enforced_while_the_engine_is_idle)
{
    struct relay *r;

    r = bench_up_narrow(b);
    relay_idle_ms(r, 1000);
    put_dead(b);
    put_done(b);
    put_done(b);
    relay_idle_ms(r, 15 * 1000);
    assert_int_equal(in_state(b, "dead"), 3);
    assert_int_equal(in_state(b, "done"), 1000);
    relay_close(r);
    put_done(b);
    put_dead(b);
    relay_init(r, &b->w);
    (void)bench_up_narrow(b);
    relay_idle_ms(r, 3000);
    assert_int_equal(in_state(b, "dead"), 3);
    assert_int_equal(in_state(b, "done"), 1000);
    relay_idle_ms(r, 61 * 1000);
    assert_int_equal(
        postbag__housekeeper_deadline(&r->e.housekeeper), INT64_MAX);
}

/*
 * Each second, the test adds more done commands than the purge deletes in one
 * batch. The purge must still keep up.
 */
CASE(test_number_of_done_commands_stays_bounded_under_load)
{
    struct relay *r;
    int64_t most = 0;

    b->r.options.inbox_done_max_rows = 1000;
    r = bench_up(b);
    for (int i = 0; i < 30; i++) {
        int64_t now;

        put_done(b);
        relay_run_ms(r, 1000);
        now = in_state(b, "done");
        /*
         * Ignore the first 12 s, in which nothing is purged yet. The engine checked
         * the inbox at its start, found it empty, and waits for its next periodic
         * check.
         */
        most = i >= 12 && now > most ? now : most;
    }
    assert_true(most <= 1000 + 2 * 1100);
}

int main(void)
{
    return run_cases();
}
