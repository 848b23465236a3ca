/* SPDX-License-Identifier: MIT */
/* ctest: quick gate asan */
/* If the broker disconnects on one particular message, that message is held and
 * finally becomes dead.  If it disconnects on every message, no message dies. */
#include "sender/sender.h"

#include <stdlib.h>

#include "poison.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static struct relay *up(struct bench *b)
{
    b->r.options.reconnect_cap_ms = 1000;
    b->r.options.retry_cap_ms = 2000;
    return bench_up(b);
}

CASE(test_message_that_causes_disconnects_is_held_and_then_dies)
{
    struct relay *r = up(b);

    relay_put(r, "a", 2);
    relay_put_key(r, "bad", "k");
    relay_put_key(r, "next", "k");
    relay_put(r, "z", 5);
    serve_until_held(r, "bad", 2);
    assert_string_equal(held_now(b), "bad retry 0, next behind 0");
    assert_has(r->log, "message 3 is set aside: suspect: the link died");
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT error LIKE 'suspect: the"
                            " link died 3 times%%'"
                            " FROM outbox_held WHERE topic = 'bad'"),
        1);
    serve(r, 120, "bad");
    assert_string_equal(held_now(b), "bad dead 1");
    assert_int_equal(sql_get(b->w.t.app, "SELECT error LIKE 'the link died"
                                         "%%and again%%' FROM outbox_held"),
        1);
    /*
     * All other messages are delivered. The bad message is sent six times: twice
     * among other messages, three times alone while the relay looks for the cause,
     * and once more after it has become a suspect.
     */
    assert_int_equal(fake_count(r->out, "next"), 1);
    assert_int_equal(fake_count(r->out, "bad"), 6);
    assert_int_equal(sql_get(b->w.t.app,
                         "SELECT delivered FROM outbox_cursor WHERE lane = 0"),
        8);
    assert_int_equal(suspicion_isolates(&r->sender->retry.poison.suspicion), 0);
}

CASE(test_later_messages_of_a_key_wait_behind_its_suspect)
{
    struct relay *r = up(b);

    b->r.config.retry_cap_ms = 1000000;
    b->r.config.retry_base_ms = 1000000;
    b->w.sim.random_byte = 0xff;
    relay_put_key(r, "bad", "k");
    relay_put_key(r, "next", "k");
    relay_put(r, "z", 2);
    serve_until_held(r, "bad", 2);
    serve(r, 20, "bad");
    assert_string_equal(held_now(b), "bad retry 0, next behind 0");
    assert_int_equal(fake_count(r->out, "next"), 0);
    /* Once the broker is fixed, both are delivered in order. */
    serve(r, 2000, "-");
    assert_string_equal(held_now(b), "");
    assert_string_equal(fake_topics(r->out, r->out->count - 2), "bad next");
}

LONG_CASE_OF(bench_set_up, bench_tear_down, struct bench *b,
    test_no_message_dies_if_every_send_causes_a_disconnect_for_a_day)
{
    struct relay *r = bench_up(b);
    size_t sent;

    relay_put(r, "t", 40);
    serve(r, 86400, "");
    sent = r->out->count;
    assert_int_equal(sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"
                                         " WHERE state = 'dead'"
                                         " OR attempts <> 0"),
        0);
    /* At the longest backoff, the relay reconnects every 165 s on average, which is
     * 524 times in a day.  Its first two connections carry all 40 messages, and
     * each later one carries a single message. */
    assert_in_range(r->out->connects, 300, 570);
    assert_in_range(sent, 300, r->out->connects + 2 * 39);
    serve(r, 4000, "-");
    assert_string_equal(held_now(b), "");
    assert_int_equal(sql_get(b->w.t.app,
                         "SELECT delivered FROM outbox_cursor WHERE lane = 0"),
        40);
}

CASE(test_messages_are_sent_one_at_a_time_after_two_disconnects)
{
    struct relay *r = up(b);

    relay_put(r, "t", 10);
    for (int i = 0; i < 2; i++) {
        relay_run_ms(r, 3000);
        assert_int_equal(r->out->in_flight, 10);
        fake_lose(r->out, POSTBAG_ELINK, 0);
    }
    relay_run_ms(r, 3000);
    assert_int_equal(r->out->in_flight, 1);
    for (int i = 0; i < 10; i++) {
        assert_int_equal(r->out->in_flight, 1);
        (void)fake_settle_all(r->out, 0);
        relay_run_ms(r, 10);
    }
    relay_put(r, "u", 10);
    relay_run_ms(r, 10);
    assert_true(r->out->in_flight > 0);
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 10);
    assert_true(r->out->in_flight > 1);
}

/* The broker goes down for an hour while one row is in flight. */
CASE(test_outage_with_one_row_in_flight_uses_no_attempt)
{
    struct relay *r = up(b);

    relay_put(r, "a", 2);
    relay_run_ms(r, 100);
    fake_settle(r->out, 0, 0);
    relay_run_ms(r, 100);
    r->out->auto_up = 0;
    fake_lose(r->out, POSTBAG_ELINK, 0);
    for (int i = 0; i < 36000; i++) {
        relay_run_ms(r, 100);
        if (r->out->is_connecting)
            fake_lose(r->out, POSTBAG_ELINK, 0);
    }
    assert_true(r->out->connects > 100);
    assert_string_equal(held_now(b), "");
    r->out->auto_up = 1;
    serve(r, 10, "-");
    assert_string_equal(held_now(b), "");
    assert_int_equal(fake_count(r->out, "a2"), 2);
}

CASE(test_puback_timeouts_do_not_make_a_message_a_suspect)
{
    struct relay *r;

    b->r.options.ack_timeout_ms = 5000;
    r = up(b);
    relay_put(r, "t", 1);
    relay_run_ms(r, 600 * 1000);
    assert_true(r->out->count > 10);
    assert_string_equal(held_now(b), "");
    assert_int_equal(r->sender->retry.poison.suspicion.records[0].failures, 0);
}

/* The test always keeps another message in flight. The relay must pause its sending
 * until no message is in flight, so that it can retry the suspect alone. */
CASE(test_suspect_is_sent_alone_on_a_busy_link)
{
    struct relay *r = up(b);

    relay_put(r, "bad", 1);
    serve_until_held(r, "bad1", 1);
    relay_put(r, "z", 3000);
    for (int i = 0; i < 500; i++) {
        relay_run_ms(r, 20);
        if (r->sender->flow.is_alone) {
            (void)fake_settle_all(r->out, 0);
            relay_step(r);
            assert_int_equal(is_topic_in_flight(r, "bad1"), 1);
            assert_int_equal(r->out->in_flight, 1);
            return;
        }
        for (size_t k = 0; k < r->out->count && r->out->in_flight > 1; k++)
            if (!r->out->sent[k].is_settled)
                fake_settle(r->out, k, 0);
    }
    fail_msg("a busy link starves the suspect");
}

int main(void)
{
    return run_cases();
}
