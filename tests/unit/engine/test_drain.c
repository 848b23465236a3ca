/* SPDX-License-Identifier: MIT */
/* Tests postbag_drain with a mock transport. */
#include "engine_fixture.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct engine_fixture *d, name)

CASE(test_drain_waits_until_all_lanes_are_delivered)
{
    int64_t begun_us = d->sim.mono_us;

    open_engine(d);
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

CASE(test_drain_gives_up_at_the_timeout)
{
    int64_t begun_us = d->sim.mono_us;

    d->out->auto_settle = 0;
    open_engine(d);
    put(d);
    assert_int_equal(postbag_drain(d->p, 700), POSTBAG_EAGAIN);
    assert_int_equal(d->sim.mono_us - begun_us, 700000);
    assert_int_equal(fake_settle_all(d->out, 0), 1);
    assert_ok(postbag_drain(d->p, 700));
}

CASE(test_drain_waits_for_the_retry_of_a_refused_message)
{
    d->out->reason = 0x87;
    open_engine(d);
    put(d);
    assert_int_equal(postbag_drain(d->p, 500), POSTBAG_EAGAIN);
    d->out->reason = 0;
    assert_ok(postbag_drain(d->p, 20000));
}

CASE(test_drain_reports_a_dead_letter_only_once)
{
    d->c.max_attempts = 1;
    d->out->reason = 0x87;
    open_engine(d);
    put(d);
    /* The message died before this call.  The first drain still reports it, and the
     * second does not. */
    step_ms(d, 2000);
    assert_int_equal(postbag_drain(d->p, 500), POSTBAG_EREFUSED);
    assert_ok(postbag_drain(d->p, 500));
}

CASE(test_drain_reports_an_expired_message)
{
    d->out->auto_up = 0;
    open_engine(d);
    sql_run(d->t.app,
        "INSERT INTO outbox(topic, payload, ttl_ms) VALUES ('t', '', 100)");
    assert_int_equal(postbag_drain(d->p, 5000), POSTBAG_EREFUSED);
}

CASE(test_drain_waits_for_a_receipt)
{
    d->c.receipt_topic = "r";
    open_engine(d);
    put(d);
    assert_int_equal(postbag_drain(d->p, 3000), POSTBAG_EAGAIN);
    assert_has(fake_topics(d->out, 0), "t r/ask");
}

CASE(test_drain_waits_until_the_relay_thread_has_delivered)
{
    d->c.port = &d->port;
    open_engine(d);
    assert_ok(postbag_start(d->p));
    for (int i = 1; i <= 3; i++) {
        put(d);
        assert_ok(postbag_drain(d->p, 60000));
        assert_int_equal(cursor(d), i);
    }
}

int main(void)
{
    return run_cases();
}
