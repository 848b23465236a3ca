/* SPDX-License-Identifier: MIT */
/*
 * Tests held rows that may be the cause of crashes: when they become suspects, when
 * a suspect is retried, and which crashes count against it.
 */
#include "sender/sender.h"

#include <string.h>

#include "relay_crashes.h"
#include "wal_syncs.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

/* ---- held rows ---- */

/* Makes the broker refuse `rows` messages once, so that they are held, and then
 * kills the relay.  The caller can make their retries due at once by simulating a
 * reboot. */
static void hold(struct bench *b, int rows)
{
    struct relay *r = bench_up(b);

    relay_put(r, "t", rows);
    relay_run_ms(r, 10);
    (void)fake_settle_all(r->out, 0x87);
    relay_run_ms(r, 3000);
    crash_relay(b);
}

CASE(test_held_row_becomes_a_suspect_after_five_crashes)
{
    hold(b, 1);
    for (int i = 1; i <= 5; i++) {
        b->w.sim.boot++;
        crash_in_flight(b, 1);
        assert_int_equal(
            sql_get(b->w.t.app, "SELECT deaths FROM outbox_held"), i);
    }
    b->w.sim.boot++;
    (void)bench_up(b);
    relay_run_ms(&b->r, 20 * 1000);
    /* The connection is only 20 s old, which is too new for the relay to retry a
     * suspect on it. */
    assert_int_equal(b->r.out->count, 0);
    assert_string_equal(held(b), "t1|retry|1|5");
}

CASE(test_refusal_resets_the_crash_count_of_a_held_row)
{
    hold(b, 1);
    for (int i = 0; i < 3; i++) {
        b->w.sim.boot++;
        crash_in_flight(b, 1);
    }
    b->w.sim.boot++;
    (void)bench_up(b);
    assert_string_equal(held(b), "t1|retry|1|4");
    fake_settle(b->r.out, 0, 0x87);
    relay_step(&b->r);
    assert_string_equal(held(b), "t1|retry|2|0");
}

CASE(test_held_row_waits_while_a_trigger_refuses_its_crash_mark)
{
    struct relay *r = &b->r;

    hold(b, 1);
    b->w.sim.boot++;
    sql_run(b->w.t.app,
        "CREATE TRIGGER mock_fault BEFORE UPDATE ON outbox_held"
        " WHEN new.deaths > 0 BEGIN SELECT RAISE(ABORT, 'no mark'); END");
    relay_open(r);
    relay_idle_ms(r, 10000);
    assert_string_equal(held(b), "t1|retry|1|0");
    assert_has(r->log, "no mark");
    sql_run(b->w.t.app, "DROP TRIGGER mock_fault");
    r->out->auto_settle = 1;
    relay_run_ms(r, 5000);
    expect_delivered_none_held(b, 1);
}

CASE(test_held_rows_are_sent_one_at_a_time_after_two_crashes)
{
    hold(b, 2);
    for (int i = 0; i < 2; i++) {
        b->w.sim.boot++;
        crash_in_flight(b, 1);
    }
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT max(deaths) FROM outbox_held"), 2);
    b->w.sim.boot++;
    (void)bench_up(b);
    assert_int_equal(b->r.out->in_flight, 1);
    (void)fake_settle_all(b->r.out, 0);
    relay_step(&b->r);
    relay_run_ms(&b->r, 300);
    assert_int_equal(b->r.out->in_flight, 1);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT max(deaths) FROM outbox_held"), 3);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 1);
}

CASE(test_clean_stop_resets_the_crash_counts_of_all_rows_but_suspects)
{
    hold(b, 2);
    sql_run(b->w.t.app, "UPDATE outbox_held SET deaths = 3 + 2 * (seq = 2)");
    b->r.out->connect_err = POSTBAG_ELINK;
    relay_open(&b->r);
    relay_run_ms(&b->r, 10);
    relay_close(&b->r);
    assert_string_equal(held(b), "t1|retry|1|0 t2|retry|1|5");
}

/* ---- suspects ---- */

/* Crashes the relay with t1 in flight until t1 is a suspect, then opens a new
 * relay.  The message "next" has the same key as t1. */
static struct relay *with_suspect(struct bench *b)
{
    struct relay *r = &b->r;

    relay_put_key(r, "t1", "k");
    relay_put_key(r, "next", "k");
    crash_in_flight(b, 6);
    assert_string_equal(stored_crash_mark(b, 0), "1|5");
    relay_open(r);
    return r;
}

CASE(test_suspect_is_held_together_with_later_rows_of_its_key)
{
    struct relay *r = with_suspect(b);

    wal_syncs = 0;
    relay_run_ms(r, 10);
    assert_string_equal(held(b), "t1|retry|0|5 next|behind|0|0");
    assert_true(wal_syncs >= 1);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT error LIKE 'suspect: the relay died%%'"
                            " FROM outbox_held WHERE seq = 1"),
        1);
    assert_has(r->log, "message 1 is set aside: suspect: the relay died");
    relay_put(r, "u", 3);
    r->out->auto_settle = 1;
    relay_run_ms(r, 10 * 1000);
    assert_string_equal(fake_topics(r->out, 0), "u1 u2 u3");
}

CASE(test_suspect_waits_for_a_stable_link)
{
    struct relay *r = with_suspect(b);

    relay_put(r, "u", 3);
    r->out->auto_settle = 1;
    relay_run_ms(r, 29 * 1000);
    assert_int_equal(fake_count(r->out, "t1"), 0);
    relay_run_ms(r, 40 * 1000);
    assert_int_equal(fake_count(r->out, "t1"), 1);
    assert_int_equal(fake_count(r->out, "next"), 1);
    expect_delivered_none_held(b, 5);
}

CASE(test_crash_count_is_raised_before_a_suspect_is_sent)
{
    struct relay *r = with_suspect(b);

    relay_put(r, "u", 3);
    relay_run_ms(r, 10);
    while (r->out->in_flight > 0) {
        (void)fake_settle_all(r->out, 0);
        relay_run_ms(r, 10);
    }
    for (int i = 0; r->out->in_flight == 0 && i < 600; i++)
        relay_run_ms(r, 100);
    assert_string_equal(fake_topics(r->out, 3), "t1");
    assert_string_equal(held(b), "t1|retry|0|6 next|behind|0|0");
    assert_true(sql_get(b->w.t.app,
                    "SELECT due_ms FROM outbox_held"
                    " WHERE seq = 1") > b->w.sim.mono_us / 1000 + 50 * 1000);
    /* The crash count was raised to 6 in advance. The link is lost but the relay
     * does not crash, so the count returns to 5. */
    r->out->connect_err = POSTBAG_ELINK;
    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_step(r);
    assert_string_equal(held(b), "t1|retry|0|5 next|behind|0|0");
}

CASE(test_suspect_is_sent_alone_on_a_busy_link)
{
    struct relay *r = with_suspect(b);

    r->out->auto_settle = 1;
    relay_run_ms(r, 10);
    /* After repeated crashes, the relay begins by sending one row at a time. The
     * PUBACKs for these rows let it use its full window again. */
    relay_put(r, "u", 20);
    relay_run_ms(r, 29 * 1000);
    r->out->auto_settle = 0;
    relay_put(r, "v", 5);
    relay_run_ms(r, 5 * 1000);
    assert_int_equal(r->out->in_flight, 5);
    relay_put(r, "w", 5);
    relay_run_ms(r, 10);
    /* The suspect is due and must be sent alone.  So the new rows wait while the
     * five rows in flight finish. */
    assert_int_equal(r->out->in_flight, 5);
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 10);
    assert_string_equal(fake_topics(r->out, 25), "t1");
    relay_run_ms(r, 5000);
    assert_int_equal(r->out->in_flight, 1);
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 10);
    assert_int_equal(r->out->in_flight, 6); /* w1 to w5, and "next" */
}

/* The relay sends the suspect before the broker has answered any other message.  A
 * crash now could have any cause, so the suspect's crash count stays at 5. */
CASE(
    test_suspect_is_not_blamed_for_a_crash_until_the_broker_answers_another_row)
{
    struct relay *r = with_suspect(b);

    for (int i = 0; r->out->in_flight == 0 && i < 600; i++)
        relay_run_ms(r, 100);
    assert_string_equal(fake_topics(r->out, 0), "t1");
    assert_string_equal(held(b), "t1|retry|0|5 next|behind|0|0");
    assert_true(sql_get(b->w.t.app,
                    "SELECT due_ms FROM outbox_held"
                    " WHERE seq = 1") > b->w.sim.mono_us / 1000 + 50 * 1000);
}

/* A crash was counted against the suspect in advance.  If the suspect stayed in the
 * table, another row's crash would confirm that count. */
CASE(test_delivered_suspect_is_removed_before_the_next_send)
{
    struct relay *r = with_suspect(b);

    r->out->auto_settle = 1;
    relay_run_ms(r, 10);
    relay_put(r, "u", 20);
    relay_run_ms(r, 10 * 1000);
    r->out->auto_settle = 0;
    for (int i = 0; r->out->in_flight == 0 && i < 600; i++)
        relay_run_ms(r, 100);
    assert_string_equal(fake_topics(r->out, 20), "t1");
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 10);
    assert_string_equal(fake_topics(r->out, 21), "next");
    assert_string_equal(held(b), "next|retry|0|0");
}

CASE(test_dead_suspect_unblocks_its_key)
{
    struct relay *r = with_suspect(b);

    r->out->auto_settle = 1;
    relay_run_ms(r, 10);
    sql_run(b->w.t.app, "UPDATE outbox_held SET deaths = 17 WHERE seq = 1");
    relay_run_ms(r, 70 * 1000);
    assert_string_equal(held(b), "t1|dead|1|17");
    assert_string_equal(fake_topics(r->out, 0), "next");
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT error LIKE 'the relay died with it in"
                            " flight: 5 times, and 12 times more%%'"
                            " FROM outbox_held"),
        1);
    assert_has(r->log, "1 message is dead: the relay died with it in flight");
}

/* The relay raises a held row's crash count before it sends the row, in case the
 * send crashes.  Here the transport is full, so the relay tries many times.  The
 * count must rise only once, from 4 to 5. */
CASE(test_postponed_send_of_a_held_row_is_not_counted_as_a_crash)
{
    struct relay *r = &b->r;

    hold(b, 1);
    for (int i = 0; i < 4; i++) {
        b->w.sim.boot++;
        crash_in_flight(b, 1);
    }
    b->w.sim.boot++;
    r->out->send_err = POSTBAG_EAGAIN;
    (void)bench_up(b);
    relay_run_ms(r, 1000);
    assert_string_equal(held(b), "t1|retry|1|5");
    r->out->send_err = 0;
    relay_run_ms(r, 1000);
    assert_int_equal(r->out->in_flight, 1);
    fake_settle(r->out, 0, 0);
    relay_step(r);
    expect_delivered_none_held(b, 1);
}

CASE(test_postponed_send_of_a_pending_row_is_not_counted_as_a_crash)
{
    struct relay *r = &b->r;

    relay_put(r, "t", 1);
    crash_in_flight(b, 5);
    r->out->send_err = POSTBAG_EAGAIN;
    (void)bench_up(b);
    relay_run_ms(r, 1000);
    assert_string_equal(stored_crash_mark(b, 0), "1|5");
    assert_string_equal(held(b), "");
}

int main(void)
{
    wal_syncs_install();
    return run_cases();
}
