/* SPDX-License-Identifier: MIT */
/* Tests when the relay sends its periodic health message. That message must never
 * block outbox rows. If it causes a disconnect, the relay must not blame a row for
 * that. */
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_WITH(bench_set_up, bench_tear_down, name)

static struct relay *up(void **state, int auto_settle)
{
    struct bench *b = *state;

    b->r.options.health_topic = "h";
    b->r.options.health_interval_s = 60;
    b->r.out->auto_settle = auto_settle;
    relay_run_ms(bench_up(b), 1);
    return &b->r;
}

CASE(test_no_health_message_is_sent_without_a_health_topic)
{
    struct relay *r = bench_up(*state);

    relay_run_ms(r, 600000);
    assert_int_equal(r->out->count, 0);
    assert_null(r->out->connect.will_topic);
}

CASE(test_periodic_health_messages_do_not_write_to_the_database)
{
    struct relay *r = up(state, 1);
    uint32_t commits = r->e.db.commits;

    assert_true(r->out->sent[0].retain);
    assert_has(r->out->sent[0].payload, "{\"state\":\"online\",");
    relay_idle_ms(r, 600100);
    assert_int_equal(fake_count(r->out, "h"), 11);
    assert_int_equal(r->e.db.commits, commits);
}

CASE(test_changes_of_health_cause_a_limited_number_of_extra_health_messages)
{
    struct relay *r = up(state, 1);

    r->out->refuse_topic = "bad1";
    r->out->refuse_reason = 0x99;
    for (int i = 0; i < 12; i++) {
        relay_put(r, "bad", 1);
        relay_run_ms(r, 1000);
    }
    assert_int_equal(fake_count(r->out, "h"), 3);
}

CASE(test_health_message_is_sent_on_each_new_connection)
{
    struct relay *r = up(state, 1);

    fake_lose(r->out, POSTBAG_ELINK, 0);
    relay_run_ms(r, 6000);
    assert_string_equal(fake_topics(r->out, 0), "h h");
}

CASE(test_health_message_waits_for_a_free_slot_in_the_window)
{
    struct bench *b = *state;
    struct relay *r;

    b->r.out->link.receive_max = 1;
    r = up(state, 1);
    relay_run_ms(r, 59000);
    r->out->auto_settle = 0;
    relay_put(r, "t", 500);
    for (int i = 0; i < 3; i++) {
        relay_run_ms(r, 2000);
        fake_settle_all(r->out, 0);
    }
    assert_string_equal(fake_topics(r->out, 0), "h t1 h t2");
    assert_int_equal(r->out->most_in_flight, 1);
}

CASE(test_health_message_waits_for_a_large_row_on_a_slow_link)
{
    struct relay *r = up(state, 1);

    r->out->auto_settle = 0;
    r->out->is_transferring = 1;
    r->out->takes = 100;
    relay_put(r, "t", 1);
    relay_run_ms(r, 200000);
    fake_settle(r->out, 1, 0);
    relay_run_ms(r, 29000);
    assert_string_equal(fake_topics(r->out, 0), "h t1 h");
    assert_int_equal(r->out->disconnects, 0);
}

CASE(test_no_row_is_blamed_if_the_health_message_may_have_caused_the_disconnect)
{
    struct relay *r = up(state, 0);

    relay_put(r, "t", 1);
    relay_step(r);
    fake_lose(r->out, POSTBAG_EREFUSED, 0x90);
    relay_step(r);
    assert_null(strstr(r->log, "the reason may be one of"));
    relay_run_ms(r, 3000);
    fake_lose(r->out, POSTBAG_EREFUSED, 0x90);
    relay_step(r);
    assert_has(r->log, "the reason may be one of");
}

CASE(
    test_disconnect_is_blamed_on_rows_if_an_earlier_health_message_was_accepted)
{
    struct relay *r = up(state, 1);

    relay_run_ms(r, 55000);
    r->out->auto_settle = 0;
    relay_put(r, "t", 1);
    relay_run_ms(r, 10000);
    assert_int_equal(r->out->in_flight, 2);
    fake_lose(r->out, POSTBAG_EREFUSED, 0x95);
    relay_step(r);
    assert_has(r->log, "the reason may be one of");
}

CASE(test_refused_health_message_is_retried_less_and_less_often)
{
    struct bench *b = *state;

    b->r.out->refuse_topic = "h";
    b->r.out->refuse_reason = 0x87;
    relay_run_ms(up(state, 1), 3600000);
    assert_int_equal(fake_count(b->r.out, "h"), 9);
    assert_has(b->r.log, "not accepted: not authorized; again in 2560 s");
}

CASE(test_unacknowledged_health_message_does_not_block_rows)
{
    struct relay *r = up(state, 0);

    relay_put(r, "t", 2);
    r->out->auto_settle = 1;
    relay_step(r);
    assert_string_equal(fake_topics(r->out, 0), "h t1 t2");
    relay_run_ms(r, 35000);
    assert_has(r->log, "no PUBACK in time for the health message");
    assert_string_equal(fake_topics(r->out, 0), "h t1 t2");
}

CASE(test_oversized_health_message_does_not_block_rows)
{
    struct bench *b = *state;

    b->r.options.envelope = "raw";
    b->r.out->link.max_packet = 100;
    relay_put(&b->r, "t", 1);
    assert_string_equal(fake_topics(up(state, 1)->out, 0), "t1");
}

CASE(test_clean_stop_makes_the_broker_send_the_last_will_on_the_health_topic)
{
    struct relay *r = up(state, 1);

    assert_string_equal(r->out->connect.will_topic, "h");
    postbag__engine_shut(&r->e);
    assert_int_equal(r->out->aborts, 1);
}

CASE(test_relay_that_lost_its_lease_does_not_trigger_the_last_will)
{
    struct relay *r = up(state, 1);

    sql_run(r->world->t.app, "UPDATE outbox_dest SET epoch = epoch + 1");
    relay_put(r, "t", 1);
    relay_step(r);
    assert_int_equal(r->out->disconnects, 1);
    assert_int_equal(r->out->aborts, 0);
}

CASE(test_health_topic_that_violates_the_profile_is_refused)
{
    struct relay *r = &((struct bench *)*state)->r;
    struct postbag_fault why;

    r->options.health_topic = "gw/health";
    r->options.profile = "thingsboard";
    assert_int_equal(relay_cannot_open(r, &why), POSTBAG_EINVAL);
    assert_has(why.text, "option health_topic: ");
}

CASE_OF(bench_set_up, bench_tear_down, struct bench *b,
    test_health_message_is_sent_when_bulk_hours_end)
{
    struct relay *r;

    /* The simulated time is 08:00, so bulk_hours ends in one minute. */
    b->r.options.bulk_hours = "07:00-08:01";
    b->r.options.health_topic = "h";
    b->r.out->auto_settle = 1;
    r = bench_up(b);
    relay_run_ms(r, 50000);
    assert_int_equal(fake_count(r->out, "h"), 1);
    relay_idle_ms(r, 20000);
    assert_int_equal(fake_count(r->out, "h"), 2);
}

int main(void)
{
    return run_cases();
}
