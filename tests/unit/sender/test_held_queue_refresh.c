/* SPDX-License-Identifier: MIT */
/*
 * The result of a send is committed, but the following refresh of the held
 * queue fails.  The result must still count exactly once, and the next step
 * refreshes.
 */
#include "sender/sender.h"

#include "failing_sql.h"
#include "relay.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { REFUSED = 0x80, HOUR_MS = 3600 * 1000 };

static const char *held(struct bench *b)
{
    return sql_text(
        b->w.t.app, "SELECT topic, state, attempts FROM outbox_held");
}

static const char *cursor(struct bench *b)
{
    return sql_text(b->w.t.app,
        "SELECT settled_rows, delivered, dropped FROM outbox_cursor"
        " WHERE lane = 0");
}

static void arm(void)
{
    failures = 0;
    fail_with = POSTBAG_EIO;
    fails_after_commit = 1;
}

/* Runs a step in which the refresh after the next commit fails. */
static void step_blindly(struct relay *r)
{
    arm();
    relay_step(r);
    assert_int_equal(failures, 1);
    assert_int_equal(r->sender->held.is_stale, 1);
}

/* Leaves one refused message held, due for a retry within retry_ms. */
static struct relay *holding(struct bench *b, uint32_t retry_ms)
{
    struct relay *r;

    b->r.options.retry_base_ms = retry_ms;
    b->r.options.retry_cap_ms = retry_ms;
    b->w.sim.random_byte = 0xff;
    r = bench_up(b);
    relay_put(r, "t", 1);
    relay_run_ms(r, 10);
    fake_settle(r->out, 0, REFUSED);
    step_blindly(r);
    assert_string_equal(held(b), "t1|retry|1");
    return r;
}

CASE(test_look_fails_after_a_hold_and_the_row_is_held_once)
{
    struct relay *r = holding(b, 1000);

    relay_idle_ms(r, 500);
    assert_int_equal(r->out->count, 1);
    assert_string_equal(held(b), "t1|retry|1");
    relay_idle_ms(r, 10000);
    assert_int_equal(r->out->count, 2);
}

CASE(test_look_fails_after_a_refusal_and_one_attempt_is_counted)
{
    struct relay *r = holding(b, 1000);

    relay_idle_ms(r, 10000);
    fake_settle(r->out, 1, REFUSED);
    step_blindly(r);
    relay_idle_ms(r, 500);
    assert_int_equal(r->out->count, 2);
    assert_string_equal(held(b), "t1|retry|2");
    relay_idle_ms(r, 10000);
    assert_int_equal(r->out->count, 3);
}

CASE(test_look_fails_after_a_delivery_and_the_row_counts_once)
{
    struct relay *r = holding(b, 1000);

    relay_idle_ms(r, 10000);
    fake_settle(r->out, 1, 0);
    step_blindly(r);
    assert_string_equal(held(b), "");
    relay_idle_ms(r, 60000);
    assert_int_equal(r->out->count, 2);
    assert_int_equal(postbag__sender_status(r->sender).delivered, 1);
    assert_string_equal(cursor(b), "1|1|0");
}

CASE(test_look_fails_after_dead_lettering_and_the_row_stays_dead)
{
    struct relay *r;

    b->r.options.max_attempts = 2;
    r = holding(b, 1000);
    relay_idle_ms(r, 10000);
    fake_settle(r->out, 1, REFUSED);
    step_blindly(r);
    relay_idle_ms(r, 60000);
    assert_string_equal(held(b), "t1|dead|2");
    assert_has(r->log, "dead");
    assert_int_equal(r->out->count, 2);
    assert_string_equal(cursor(b), "1|0|0");
}

CASE(test_look_fails_after_a_requeue_and_the_row_is_sent_once)
{
    struct relay *r;

    b->r.options.dead_requeue_s = 3600;
    b->r.options.max_attempts = 1;
    r = bench_up(b);
    relay_put(r, "t", 1);
    relay_run_ms(r, 10);
    fake_settle(r->out, 0, REFUSED);
    relay_idle_ms(r, HOUR_MS - 10000);
    assert_string_equal(held(b), "t1|dead|1");
    r->out->auto_settle = 1;
    arm();
    relay_idle_ms(r, 60000);
    assert_int_equal(failures, 1);
    assert_has(r->log, "1 dead messages are requeued");
    assert_int_equal(r->out->count, 2);
    relay_idle_ms(r, HOUR_MS);
    assert_string_equal(held(b), "");
    assert_int_equal(r->out->count, 2);
    assert_string_equal(cursor(b), "1|1|0");
}

CASE(test_look_fails_after_an_expiry_and_the_row_is_dropped_once)
{
    struct relay *r;

    b->r.options.retry_base_ms = b->r.options.retry_cap_ms = 300000;
    b->w.sim.random_byte = 0xff;
    r = bench_up(b);
    sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload, ttl_ms)"
                        " VALUES ('t', 'x', 20000)");
    relay_run_ms(r, 10);
    fake_settle(r->out, 0, REFUSED);
    relay_idle_ms(r, 10000);
    assert_string_equal(held(b), "t|retry|1");
    arm();
    relay_idle_ms(r, 120000);
    assert_int_equal(failures, 1);
    assert_string_equal(held(b), "");
    assert_has(r->log, "expired messages dropped (ttl_ms): 1, see outbox_lost");
    assert_string_equal(
        sql_text(b->w.t.app, "SELECT n, reason FROM outbox_lost"), "1|ttl");
    assert_int_equal(r->out->count, 1);
    assert_string_equal(cursor(b), "1|0|1");
}

static int64_t slow_clock_us(void *sim)
{
    return ((struct sim_port *)sim)->mono_us += 1000;
}

/*
 * The clock advances at each reading, so a step reads the held rows later than
 * its own start time.
 */
CASE(test_steady_puts_on_a_slow_device_delay_no_retry)
{
    struct relay *r = holding(b, 1000);

    r->out->auto_settle = 1;
    b->w.sim.port.mono_us = slow_clock_us;
    for (int i = 0; i < 30; i++) {
        relay_put(r, "u", 1);
        sim_pass_ms(&b->w.sim, 100);
        relay_step(r);
    }
    assert_string_equal(held(b), "");
}

/* A deadline far in the past would look like a stalled engine to a watchdog. */
CASE(test_retry_that_is_due_asks_for_a_step_now)
{
    struct relay *r = holding(b, 5000);

    relay_idle_ms(r, 3000);
    sim_pass_ms(&b->w.sim, 3000);
    postbag__sender_refresh_after_commit(r->sender);
    assert_int_equal(postbag__sender_deadline(r->sender, b->w.sim.mono_us),
        b->w.sim.mono_us);
}

int main(void)
{
    return run_cases();
}
