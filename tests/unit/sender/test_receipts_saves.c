/* SPDX-License-Identifier: MIT */
/* Tests when the relay saves the answers of a mock back end.  A save at a moment of
 * its own costs the file system one more commit of its journal. */
#include "mock_consumer.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

static int64_t confirmed(struct bench *b)
{
    return sql_get(
        b->w.t.app, "SELECT confirmed FROM outbox_receipt WHERE lane = 0");
}

/* Sends two messages.  receipt_s delays the question about the second, whose answer
 * comes within 3 s after the return. */
static struct relay *ask_late(struct bench *b)
{
    b->r.options.receipt_s = 60;
    b->r.options.ack_delay_ms = 10000;
    struct relay *r = bench_up(b);
    relay_put(r, "t", 1);
    serve_s(r, 20);
    assert_int_equal(confirmed(b), 1);
    int answers = consumer.answers;
    relay_put(r, "t", 1);
    serve_s(r, 40);
    assert_int_equal(consumer.answers, answers);
    return r;
}

/* Like ask_late, but the answer has just arrived on return. */
static struct relay *confirm_late(struct bench *b)
{
    struct relay *r = ask_late(b);
    int answers = consumer.answers;

    serve_s(r, 3);
    assert_int_equal(consumer.answers, answers + 1);
    return r;
}

CASE(test_delayed_answer_is_saved_with_the_next_put)
{
    struct relay *r = confirm_late(b);

    serve_s(r, 30);
    assert_int_equal(confirmed(b), 1);
    relay_put(r, "t", 1);
    relay_run_ms(r, 50);
    assert_int_equal(confirmed(b), 2);
}

/* The purge makes such transactions while it must keep all rows. */
CASE(test_transaction_that_writes_nothing_causes_no_save)
{
    struct relay *r = confirm_late(b);

    assert_ok(postbag__begin(&r->e.db, DB_NORMAL));
    assert_ok(postbag__db_end(&r->e.db, POSTBAG_OK));
    serve_s(r, 30);
    assert_int_equal(confirmed(b), 1);
}

CASE(test_delayed_answer_is_saved_within_one_more_receipt_s)
{
    relay_idle_ms(confirm_late(b), 60000);
    assert_int_equal(confirmed(b), 2);
}

CASE(test_delayed_answer_is_saved_at_a_stop)
{
    relay_close(confirm_late(b));
    assert_int_equal(confirmed(b), 2);
}

CASE(test_delayed_answer_is_saved_at_once_for_a_drain)
{
    struct relay *r = confirm_late(b);

    r->e.is_awaited = 1;
    relay_run_ms(r, 1);
    assert_int_equal(confirmed(b), 2);
}

static void drain_from_standby(struct bench *b)
{
    static struct relay standby;

    relay_init(&standby, &b->w);
    relay_open(&standby);
    standby.e.is_awaited = 1;
    relay_step(&standby);
    relay_close(&standby);
}

CASE(test_delayed_answer_is_not_kept_from_a_standby_that_drains)
{
    struct relay *r = ask_late(b);

    drain_from_standby(b);
    serve_s(r, 3 + 10); /* the answer, and ack_delay_ms */
    assert_int_equal(confirmed(b), 2);
}

CASE(test_delayed_answer_is_saved_when_a_standby_begins_to_drain)
{
    struct relay *r = confirm_late(b);

    drain_from_standby(b);
    serve_s(r, 2);
    assert_int_equal(confirmed(b), 2);
}

CASE(test_crash_before_the_save_repeats_only_the_question)
{
    relay_kill(confirm_late(b));
    next_relay(b);
    serve_s(bench_up(b), 40);
    assert_int_equal(confirmed(b), 2);
    assert_int_equal(count_of("wire"), 2);
}

int main(void)
{
    return run_cases();
}
