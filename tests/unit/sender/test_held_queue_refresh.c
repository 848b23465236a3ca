/* SPDX-License-Identifier: MIT */
/* After each commit, the relay rereads the held rows into RAM.  These tests make
 * that read fail.  The committed change, such as a delivery, must still be counted
 * exactly once.  The relay's next step must repeat the read. */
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

/* Runs a relay step that commits, and then fails to reread the held rows. */
static void step_blindly(struct relay *r)
{
    arm();
    relay_step(r);
    assert_int_equal(failures, 1);
    assert_int_equal(r->sender->held.is_stale, 1);
}

/* Starts a relay with one held message, whose retry is due within retry_ms. */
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

CASE(test_row_is_held_once_if_rereading_the_held_rows_fails)
{
    struct relay *r = holding(b, 1000);

    relay_idle_ms(r, 500);
    assert_int_equal(r->out->count, 1);
    assert_string_equal(held(b), "t1|retry|1");
    relay_idle_ms(r, 10000);
    assert_int_equal(r->out->count, 2);
}

CASE(test_refusal_uses_only_one_attempt_if_rereading_the_held_rows_fails)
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

CASE(test_delivery_counts_once_if_rereading_the_held_rows_fails)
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

CASE(test_dead_row_stays_dead_if_rereading_the_held_rows_fails)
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

CASE(test_requeued_row_is_sent_once_if_rereading_the_held_rows_fails)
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

CASE(test_expiry_counts_once_if_rereading_the_held_rows_fails)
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

/* The clock advances each time it is read, to imitate a slow device. So when a
 * relay step reads the held rows, the time is already later than at the step's
 * start. The step must still send a retry that is due. */
CASE(test_retry_is_sent_despite_steady_puts_on_a_slow_device)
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

/* If a retry is overdue, the relay must report the current time as its deadline. A
 * deadline far in the past would make a watchdog think that the engine has
 * stalled. */
CASE(test_deadline_of_an_overdue_retry_is_the_current_time)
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
