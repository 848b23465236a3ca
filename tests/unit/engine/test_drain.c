/* SPDX-License-Identifier: MIT */
/* postbag_drain, with a mock transport. */
#include "desk.h"

static void test_waits_until_all_lanes_are_delivered(void **state)
{
    struct desk *d = *state;
    int64_t begun_us = d->sim.mono_us;

    open_it(d);
    assert_ok(postbag_drain(d->p, 0));
    sql_run(d->t.app,
        "INSERT INTO outbox(topic, payload, priority) VALUES ('u', '', 2)");
    assert_int_equal(postbag_drain(d->p, 0), POSTBAG_EAGAIN);
    for (int i = 0; i < 200; i++)
        put(d);
    assert_ok(postbag_drain(d->p, 5000));
    assert_int_equal(d->out->count, 201);
    assert_true(d->sim.mono_us - begun_us < 200000);
    assert_ok(postbag_stop(d->p, 0));
    assert_int_equal(postbag_drain(d->p, 5000), POSTBAG_ESTATE);
}

static void test_gives_up_at_the_timeout(void **state)
{
    struct desk *d = *state;
    int64_t begun_us = d->sim.mono_us;

    d->out->auto_settle = 0;
    open_it(d);
    put(d);
    assert_int_equal(postbag_drain(d->p, 700), POSTBAG_EAGAIN);
    assert_int_equal(d->sim.mono_us - begun_us, 700000);
    assert_int_equal(fake_settle_all(d->out, 0), 1);
    assert_ok(postbag_drain(d->p, 700));
}

static void test_waits_for_a_retry(void **state)
{
    struct desk *d = *state;

    d->out->reason = 0x87;
    open_it(d);
    put(d);
    assert_int_equal(postbag_drain(d->p, 500), POSTBAG_EAGAIN);
    d->out->reason = 0;
    assert_ok(postbag_drain(d->p, 20000));
}

static void test_reports_a_dead_letter_once(void **state)
{
    struct desk *d = *state;

    d->c.max_attempts = 1;
    d->out->reason = 0x87;
    open_it(d);
    put(d);
    step_ms(d, 2000); /* The message is dead before the call. */
    assert_int_equal(postbag_drain(d->p, 500), POSTBAG_EREFUSED);
    assert_ok(postbag_drain(d->p, 500));
}

static void test_reports_an_expired_message(void **state)
{
    struct desk *d = *state;

    d->out->auto_up = 0;
    open_it(d);
    sql_run(d->t.app,
        "INSERT INTO outbox(topic, payload, ttl_ms) VALUES ('t', '', 100)");
    assert_int_equal(postbag_drain(d->p, 5000), POSTBAG_EREFUSED);
}

static void test_waits_for_a_receipt(void **state)
{
    struct desk *d = *state;

    d->c.receipt_topic = "r";
    open_it(d);
    put(d);
    assert_int_equal(postbag_drain(d->p, 3000), POSTBAG_EAGAIN);
    assert_has(fake_topics(d->out, 0), "t r/ask");
}

static void test_waits_for_the_thread(void **state)
{
    struct desk *d = *state;

    d->c.port = &d->port;
    open_it(d);
    assert_ok(postbag_start(d->p));
    for (int i = 1; i <= 3; i++) {
        put(d);
        assert_ok(postbag_drain(d->p, 60000));
        assert_int_equal(cursor(d), i);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_IN(test_waits_until_all_lanes_are_delivered),
        TEST_IN(test_gives_up_at_the_timeout),
        TEST_IN(test_waits_for_a_retry),
        TEST_IN(test_reports_a_dead_letter_once),
        TEST_IN(test_reports_an_expired_message),
        TEST_IN(test_waits_for_a_receipt),
        TEST_IN(test_waits_for_the_thread),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
