/* SPDX-License-Identifier: MIT */
/* ctest: quick slow_asan */
/*
 * Tests how a relay finds a message that makes it crash: which crash mark it writes
 * before a send, and when it sends only one row at a time.
 *
 * Crashes are simulated with relay_kill. test_poison_crash_counts.c kills real
 * processes.
 */
#include "sender/sender.h"

#include <string.h>

#include "db_invariants.h"
#include "relay_crashes.h"
#include "wal_syncs.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

/* ---- clean stops ---- */

CASE(test_clean_stop_counts_no_crash_against_a_row_in_flight)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 5);
    relay_run_ms(r, 10);
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 10);
    relay_close(r);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT acked, sent_hi, tried, deaths"
                             " FROM outbox_cursor ORDER BY lane"),
        "1|5|0|0 0|0|0|0 0|0|0|0 0|0|0|0");
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT owner IS NULL FROM outbox_dest"), 1);
    relay_init(r, &b->w);
    (void)bench_up(b);
    assert_int_equal(r->out->in_flight, 4);
    assert_string_equal(stored_crash_mark(b, 0), "0|0");
}

/*
 * A clean stop must leave held and dropped rows marked as reserved, even if they
 * were never sent. These rows are already counted as settled. Without the mark, a
 * trigger of the outbox could drop them, and would count them a second time.
 */
CASE(test_clean_stop_keeps_held_rows_reserved)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 1);
    relay_put_key(r, "no", "k");
    relay_put_key(r, "behind", "k");
    relay_run_ms(r, 10);
    fake_settle(r->out, 1, 0x80);
    relay_run_ms(r, 10);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT max(seq) FROM outbox_held"), 3);
    relay_close(r);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT acked, sent_hi FROM outbox_cursor"
                             " WHERE lane = 0"),
        "0|3");
    assert_db_valid(&b->w.t);
    relay_init(r, &b->w);
}

CASE(test_clean_stop_resets_the_crash_count)
{
    relay_put(&b->r, "t", 3);
    crash_in_flight(b, 3);
    assert_string_equal(stored_crash_mark(b, 0), "1|2");
    (void)bench_up(b);
    relay_close(&b->r);
    relay_init(&b->r, &b->w);
    crash_in_flight(b, 2);
    assert_string_equal(stored_crash_mark(b, 0), "1|1");
}

CASE(test_standby_takes_over_at_once_after_a_clean_stop)
{
    struct relay *r = bench_up(b);
    struct relay other;

    relay_init(&other, &b->w);
    relay_open(&other);
    relay_run_ms(&other, 100);
    assert_int_equal(other.e.lease.is_owner, 0);
    postbag__engine_shut(&r->e);
    relay_run_ms(&other, 1100);
    assert_int_equal(other.e.lease.is_owner, 1);
    assert_int_equal(other.e.lease.follows_crash, 0);
    /* The stopped engine becomes a standby when it runs again. */
    relay_run_ms(r, 3000);
    assert_int_equal(r->e.lease.is_owner, 0);
    relay_close(&other);
}

CASE(test_restarted_engine_takes_the_lease_again_and_sends)
{
    struct relay *r = bench_up(b);

    postbag__engine_shut(&r->e);
    relay_put(r, "t", 1);
    relay_run_ms(r, 100);
    assert_int_equal(r->e.lease.is_owner, 1);
    assert_int_equal(r->out->in_flight, 1);
}

/* ---- the cost of a crash ---- */

/* Ends a relay with rows in flight, by a clean stop if was_orderly is set and
 * otherwise by a crash.  Returns how often the next relay syncs the WAL. */
static unsigned count_syncs(struct bench *b, int was_orderly)
{
    struct relay *r = bench_up(b);
    unsigned syncs;

    relay_put(r, "t", 100);
    relay_run_ms(r, 10);
    crash_relay(b);
    if (was_orderly)
        sql_run(b->w.t.app, "UPDATE outbox_dest SET owner = NULL");
    wal_syncs = 0;
    (void)bench_up(b);
    /* The window has 64 slots, and one of them is kept free for urgent rows. */
    assert_int_equal(r->out->in_flight, 63);
    assert_string_equal(stored_crash_mark(b, 0), was_orderly ? "0|0" : "101|1");
    r->out->auto_settle = 1;
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 3000);
    syncs = wal_syncs;
    relay_close(r);
    relay_init(r, &b->w);
    return syncs;
}

CASE(test_first_crash_is_recorded_without_an_extra_sync)
{
    unsigned syncs = count_syncs(b, 1);

    assert_int_equal(count_syncs(b, 0), syncs);
    expect_delivered_none_held(b, 200);
}

CASE(test_crash_is_not_counted_against_rows_put_after_the_restart)
{
    struct relay *r = bench_up(b);

    r->out->auto_settle = 1;
    relay_put(r, "t", 5);
    relay_run_ms(r, 3000);
    crash_relay(b);
    (void)bench_up(b);
    relay_put(r, "u", 5);
    relay_run_ms(r, 10);
    assert_int_equal(r->out->in_flight, 5);
    assert_string_equal(stored_crash_mark(b, 0), "0|0");
}

CASE(test_power_cuts_while_offline_are_not_counted_as_crashes)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", 5);
    relay_run_ms(r, 10);
    crash_relay(b);
    for (int i = 0; i < 50; i++) {
        b->w.sim.boot++;
        r->out->connect_err = POSTBAG_ELINK;
        relay_open(r);
        relay_run_ms(r, 100 * 1000);
        crash_relay(b);
    }
    assert_string_equal(stored_crash_mark(b, 0), "0|0");
    (void)bench_up(b);
    assert_int_equal(r->out->in_flight, 5);
}

/*
 * The link goes down before the broker answers, and the power fails later. No
 * message is in flight by then, so the power cut must not be blamed on one.
 */
CASE(test_power_cut_after_a_disconnect_is_not_counted_as_a_crash)
{
    struct relay *r = &b->r;

    relay_put(r, "t", 5);
    for (int i = 0; i < 10; i++) {
        (void)bench_up(b);
        assert_int_equal(r->out->in_flight, 5);
        if (i > 0)
            assert_string_equal(stored_crash_mark(b, 0), "1|1");
        r->out->connect_err = POSTBAG_ELINK;
        fake_lose(r->out, POSTBAG_ELINK, 0);
        wal_syncs = 0;
        relay_step(r);
        assert_string_equal(stored_crash_mark(b, 0), i > 0 ? "1|0" : "0|0");
        assert_int_equal(wal_syncs, i > 0);
        crash_relay(b);
    }
}

CASE(test_crash_count_is_lowered_after_a_disconnect_despite_a_database_lock)
{
    struct relay *r = &b->r;

    relay_put(r, "t", 5);
    crash_in_flight(b, 2);
    (void)bench_up(b);
    assert_string_equal(stored_crash_mark(b, 0), "1|2");
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    r->out->connect_err = POSTBAG_ELINK;
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_run_ms(r, 50);
    sql_run(b->w.t.app, "COMMIT");
    relay_idle_ms(r, 200);
    assert_string_equal(stored_crash_mark(b, 0), "1|1");
}

/* ---- one row at a time ---- */

CASE(test_rows_are_sent_one_at_a_time_after_three_crashes)
{
    struct relay *r = &b->r;

    relay_put(r, "t", 5);
    crash_in_flight(b, 3);
    assert_string_equal(stored_crash_mark(b, 0), "1|2");
    (void)bench_up(b);
    assert_has(r->log, "one message at a time");
    for (int i = 1; i <= 5; i++) {
        char expected[16];

        (void)snprintf(expected, sizeof(expected), "%d|3", i);
        assert_int_equal(r->out->in_flight, 1);
        assert_string_equal(stored_crash_mark(b, 0), expected);
        assert_int_equal(sql_get(b->w.t.app, "SELECT acked FROM outbox_cursor"
                                             " WHERE lane = 0"),
            i - 1);
        wal_syncs = 0;
        (void)fake_settle_all(r->out, 0);
        relay_step(r);
        assert_int_equal(wal_syncs, 1);
    }
    assert_has(r->log, "back to the window");
    expect_delivered_none_held(b, 5);
    wal_syncs = 0;
    r->out->auto_settle = 1;
    relay_put(r, "u", 100);
    relay_run_ms(r, 3000);
    assert_in_range(wal_syncs, 1, 2);
    expect_delivered_none_held(b, 105);
}

/* While the database is locked, the relay tries to send a row from each of the four
 * lanes, and fails. The later crash must count only against the row that was really
 * sent. */
CASE(test_crash_does_not_count_against_an_unsent_row)
{
    struct relay *r = &b->r;

    for (int lane = 0; lane < 4; lane++)
        sql_run(b->w.t.app,
            "INSERT INTO outbox(topic, payload, priority)"
            " VALUES ('t', '', %d)",
            lane);
    crash_in_flight(b, 3);
    (void)bench_up(b);
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_idle_ms(r, 10000);
    assert_int_equal(r->out->in_flight, 0);
    sql_run(b->w.t.app, "COMMIT");
    relay_idle_ms(r, 300);
    assert_int_equal(r->out->in_flight, 1);
    crash_relay(b);
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT max(deaths), sum(deaths) - max(deaths)"
                             " FROM outbox_cursor"),
        "3|6");
}

/* The lock puts the send off, and the pause then prevents it. */
CASE(test_crash_does_not_count_against_a_row_whose_send_was_put_off)
{
    struct relay *r = &b->r;

    relay_put(r, "t", 1);
    crash_in_flight(b, 3);
    (void)bench_up(b);
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_idle_ms(r, 10000);
    sql_run(b->w.t.app, "UPDATE outbox_dest SET paused = 1; COMMIT");
    sql_run(b->w.t.app, "BEGIN IMMEDIATE");
    relay_idle_ms(r, 10000);
    sql_run(b->w.t.app, "COMMIT");
    relay_idle_ms(r, 3000);
    assert_int_equal(r->out->in_flight, 0);
    crash_relay(b);
    assert_string_equal(stored_crash_mark(b, 0), "1|2");
}

/* `fault` is an SQL expression that fails. */
static void expect_send_despite_failed_trim(struct bench *b, const char *fault)
{
    struct relay *r = bench_up(b);

    relay_put(r, "no", 3);
    relay_run_ms(r, 10);
    (void)fake_settle_all(r->out, 0x99);
    relay_run_ms(r, 3000);
    relay_put(r, "t", 1);
    relay_run_ms(r, 10);
    crash_relay(b);
    sql_run(b->w.t.app,
        "CREATE TRIGGER mock_fault BEFORE DELETE ON outbox_held"
        " BEGIN SELECT %s; END",
        fault);
    r->options.dead_max_rows = 1;
    relay_open(r);
    relay_idle_ms(r, 10000);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 3);
    assert_int_equal(r->out->in_flight, 1);
    sql_run(b->w.t.app, "DROP TRIGGER mock_fault");
}

CASE(test_marked_row_is_sent_although_dead_letters_cannot_be_trimmed)
{
    expect_send_despite_failed_trim(b, "json('malformed')");
}

CASE(test_marked_row_is_sent_although_a_trigger_keeps_dead_letters)
{
    expect_send_despite_failed_trim(b, "RAISE(ABORT, 'keep it')");
}

CASE(test_row_waits_while_a_trigger_refuses_its_crash_mark)
{
    struct relay *r = &b->r;

    relay_put(r, "t", 1);
    crash_in_flight(b, 1);
    sql_run(b->w.t.app,
        "CREATE TRIGGER mock_fault BEFORE UPDATE ON outbox_cursor"
        " WHEN new.deaths > 0 BEGIN SELECT RAISE(ABORT, 'no mark'); END");
    relay_open(r);
    relay_idle_ms(r, 10000);
    assert_string_equal(held(b), "");
    assert_has(r->log, "no mark");
    sql_run(b->w.t.app, "DROP TRIGGER mock_fault");
    r->out->auto_settle = 1;
    relay_run_ms(r, 5000);
    expect_delivered_none_held(b, 1);
}

CASE(test_sending_one_row_at_a_time_continues_after_a_further_crash)
{
    struct relay *r = &b->r;

    relay_put(r, "t", 5);
    crash_in_flight(b, 3);
    (void)bench_up(b);
    for (int i = 0; i < 3; i++) {
        (void)fake_settle_all(r->out, 0);
        relay_step(r);
    }
    crash_relay(b);
    (void)bench_up(b);
    assert_string_equal(fake_topics(r->out, 0), "t4");
    assert_string_equal(stored_crash_mark(b, 0), "4|4");
}

CASE(test_relay_stops_sending_one_row_at_a_time_after_enough_pubacks)
{
    struct relay *r = &b->r;

    r->window = 4;
    relay_put(r, "t", 30);
    for (int i = 0; i < 3; i++) {
        (void)bench_up(b);
        crash_relay(b);
        r->window = 4;
    }
    (void)bench_up(b);
    for (int i = 0; i < 4; i++) {
        assert_int_equal(r->out->in_flight, 1);
        (void)fake_settle_all(r->out, 0);
        relay_step(r);
    }
    for (int i = 0; i < 2; i++) {
        (void)fake_settle_all(r->out, 0);
        relay_step(r);
    }
    assert_true(r->out->in_flight > 1);
    /* The database still records 3 crashes for row 4. That row is settled, so the
     * next relay must not go back to sending one row at a time. */
    assert_string_equal(stored_crash_mark(b, 0), "4|3");
    crash_relay(b);
    (void)bench_up(b);
    assert_true(r->out->in_flight > 1);
}

CASE(test_crashes_are_counted_separately_for_each_lane)
{
    relay_put(&b->r, "t", 2);
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, priority)"
                        " VALUES ('alarm', '', 2)");
    crash_in_flight(b, 2);
    assert_string_equal(stored_crash_mark(b, 0), "1|1");
    assert_string_equal(stored_crash_mark(b, 2), "3|1");
    crash_in_flight(b, 1);
    (void)bench_up(b);
    assert_string_equal(fake_topics(b->r.out, 0), "alarm");
    assert_string_equal(stored_crash_mark(b, 0), "1|2");
    assert_string_equal(stored_crash_mark(b, 2), "3|3");
}

CASE(test_puback_resets_the_crash_count)
{
    struct relay *r = &b->r;

    relay_put(r, "t", 1);
    for (int i = 0; i < 20; i++) {
        crash_in_flight(b, 2);
        (void)bench_up(b);
        fake_settle(r->out, 0, 0);
        relay_run_ms(r, 2000);
        relay_put(r, "t", 1);
        relay_run_ms(r, 10);
        crash_relay(b);
    }
    assert_string_equal(held(b), "");
    assert_int_equal(delivered(b), 20);
}

int main(void)
{
    wal_syncs_install();
    return run_cases();
}
