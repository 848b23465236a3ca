/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/* Tests a broker that refuses a message by ending the connection.  The relay must
 * find out whether the topic is forbidden or only that message is bad.  The
 * messages of a forbidden topic wait, but a bad message becomes dead. */
#include "acl_broker.h"
#include "sender/sender.h"

/* Runs until `count` messages are delivered, and returns the seconds that took.
 * Gives up after 20 minutes. */
static int seconds_until(struct bench *b, unsigned count)
{
    int seconds = 0;

    for (; seconds < 1200 && b->r.e.shared.meter.delivered < count; seconds++)
        run_seconds(b, 1);
    print_message("%d s, %u connections, %d repeats\n", seconds,
        b->r.out->connects, broker.repeats);
    return seconds;
}

static int64_t deaths(struct bench *b)
{
    return b->r.e.shared.meter.dead_unsendable +
           b->r.e.shared.meter.dead_refused;
}

/* An outage behind a proxy looks like a message that ends the connection. */
CASE(test_dead_requeue_s_requeues_a_message_that_died_of_disconnects)
{
    b->r.options.dead_requeue_s = 300;
    broker.poison = 2;
    put(b, 10, "'ok', NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 120);
    assert_int_equal(total(b, "dead_rows"), 1);
    broker.poison = 0;
    assert_all_arrive(b);
}

/* ---- one topic in ten is forbidden ---- */

static void forbid_one_in_ten(struct bench *b, enum manner manner, int most)
{
    broker.manner = manner;
    put(b, 3000, "iif(i % 10, 'ok/' || (i % 10), 'no/a'), NULL, 0");
    relay_open(&b->r);
    for (int i = 0; i < 1200 && broker.accepted < 2700; i++)
        run_seconds(b, 1);
    print_message("%u connections\n", b->r.out->connects);
    assert_int_equal(broker.accepted, 2700);
    assert_in_range(b->r.out->connects, 2, most);
}

/* The broker first hangs up without a reason, which makes the message a suspect.
 * Later, the broker disconnects with the reason "not authorized". That shows that
 * the topic is forbidden, so the message must wait and not become dead. */
CASE(test_suspect_message_does_not_become_dead_if_its_topic_is_forbidden)
{
    broker.manner = HANGS_UP;
    put(b, 1, "'no/a', NULL, 0");
    relay_open(&b->r);
    for (int i = 0; i < 600 && total(b, "held_rows") == 0; i++)
        run_seconds(b, 1);
    assert_int_equal(total(b, "held_rows"), 1);
    broker.manner = DISCONNECTS;
    for (int i = 0; i < 120; i++) {
        put(b, 1, "'ok', NULL, 0");
        run_seconds(b, 30);
    }
    assert_int_equal(total(b, "dead_rows"), 0);
    assert_in_range(broker.refusals, 4, 100);
    assert_all_arrive(b);
}

static void keep_forbidding(struct bench *b)
{
    run_seconds(b, 3600);
    assert_in_range(b->r.out->connects, 2, 40);
    assert_all_arrive(b);
}

CASE(test_allowed_topics_drain_if_the_broker_refuses_and_hangs_up)
{
    forbid_one_in_ten(b, REFUSES_HANGS_UP, 2);
    keep_forbidding(b);
}

CASE(test_allowed_topics_drain_if_the_broker_refuses_with_a_disconnect_packet)
{
    forbid_one_in_ten(b, DISCONNECTS, 3);
    keep_forbidding(b);
}

CASE(test_allowed_topics_drain_if_the_broker_hangs_up_silently)
{
    forbid_one_in_ten(b, HANGS_UP, 12);
    for (int i = 0; i < 360; i++) {
        put(b, 4, "iif(i = 2, 'no/a', 'ok'), NULL, 0");
        run_seconds(b, 60);
    }
    assert_all_arrive(b);
    assert_int_equal(deaths(b), 0);
}

/* Drains a backlog of 600 messages, once for each way in which the broker can
 * refuse.  The SQL in `values` must give 60 of them a forbidden topic.  Each drain
 * follows a long outage.  The 540 allowed messages must arrive within `seconds`. */
static void drain_in_each_manner(
    struct bench *b, const char *values, int seconds)
{
    b->r.options.bulk_rate = 100;
    b->r.options.ack_delay_ms = 10000;
    broker.round_trip_ms = 40;
    for (broker.manner = REFUSES; broker.manner < MANNERS; broker.manner++) {
        int refusals = broker.refusals;

        broker.denied = "no/*";
        put(b, 600, values);
        b->r.out->connect_err = POSTBAG_ELINK;
        relay_open(&b->r);
        run_seconds(b, 3600);
        b->r.out->connect_err = 0;
        b->r.out->connects = 0;
        while (!b->r.out->is_up && broker.refusals == refusals)
            run_seconds(b, 1);
        assert_in_range(seconds_until(b, 540), 1, seconds);
        run_seconds(b, 900);
        assert_non_null(
            strstr(postbag__sender_waits(b->r.sender).refusal, "no/"));
        broker.denied = NULL;
        run_seconds(b, 900);
        assert_int_equal(total(b, "delivered"), newest(b));
        assert_int_equal(deaths(b), 0);
        relay_close(&b->r);
        reinit(b);
    }
}

CASE(test_allowed_backlog_drains_within_a_minute_for_any_kind_of_refusal)
{
    drain_in_each_manner(b, "iif(i % 10, 'ok', 'no/a'), NULL, 0", 45);
}

CASE(test_allowed_backlog_drains_although_four_topics_are_forbidden)
{
    drain_in_each_manner(
        b, "iif(i % 10, 'ok', 'no/' || (i / 10 % 4)), NULL, 0", 75);
}

/* If the broker hangs up, the relay needs further connections to identify each
 * forbidden topic.  The reconnect backoff must not grow meanwhile. */
LONG_CASE(test_allowed_backlog_drains_although_twenty_topics_are_forbidden)
{
    drain_in_each_manner(
        b, "iif(i % 10, 'ok', 'no/' || (i / 10 % 20)), NULL, 0", 100);
}

CASE(test_allowed_batches_drain_within_a_minute_for_any_kind_of_refusal)
{
    b->r.options.batch_max = 100;
    drain_in_each_manner(b, "iif(i % 10, 'ok', 'no/a'), NULL, 0", 60);
}

CASE(test_two_alarms_on_a_forbidden_topic_keep_waiting_across_restarts)
{
    broker.manner = HANGS_UP_AT_ONCE;
    put(b, 2, "'no/alarm', NULL, 3");
    for (int restarts = 0; restarts < 3; restarts++) {
        relay_open(&b->r);
        for (int i = 0; i < 30; i++) {
            put(b, 1, "'ok', NULL, 0");
            run_seconds(b, 60);
        }
        assert_in_range(b->r.out->connects, 2, 25);
        assert_non_null(
            strstr(postbag__sender_waits(b->r.sender).refusal, "no/alarm"));
        relay_close(&b->r);
        reinit(b);
    }
    relay_open(&b->r);
    assert_all_arrive(b);
}

/* The first forbidden message has no other on its topic, so the relay takes it for
 * a bad message and makes it dead.  When the broker hangs up on the second one too,
 * the relay knows that the topic is forbidden, and requeues the first. */
CASE(test_rare_messages_on_a_forbidden_topic_all_arrive_once_it_is_allowed)
{
    broker.manner = HANGS_UP_AT_ONCE;
    relay_open(&b->r);
    for (int i = 0; i < 60; i++) {
        put(b, 1, i % 6 == 0 ? "'no/a', NULL, 0" : "'ok', NULL, 0");
        run_seconds(b, 10);
    }
    assert_int_equal(broker.accepted, 50);
    assert_int_equal(total(b, "dead_rows"), 0);
    assert_all_arrive(b);
}

CASE(test_restart_does_not_make_the_relay_forget_a_forbidden_topic)
{
    forbid_one_in_ten(b, HANGS_UP_AT_ONCE, 12);
    run_seconds(b, 60);
    relay_close(&b->r);
    reinit(b);
    put(b, 600, "iif(i % 10, 'ok', 'no/a'), NULL, 0");
    relay_open(&b->r);
    assert_in_range(seconds_until(b, 540), 1, 15);
    assert_in_range(b->r.out->connects, 1, 3);
    assert_all_arrive(b);
}

/* All messages of the forbidden topic share a key, so the first one blocks the
 * rest.  The relay makes it dead, so that the next one can show whether the topic
 * is forbidden.  The relay must then requeue the dead message, and deliver it
 * before the rest of its key. */
CASE(test_forbidden_messages_of_one_key_all_arrive_in_order_once_allowed)
{
    broker.manner = HANGS_UP_AT_ONCE;
    b->r.options.ack_delay_ms = 10000;
    b->r.options.bulk_rate = 100;
    put(b, 600, "iif(i % 10, 'ok', 'no/a'), iif(i % 10, NULL, 'k'), 0");
    relay_open(&b->r);
    assert_in_range(seconds_until(b, 540), 1, 60);
    run_seconds(b, 30);
    assert_int_equal(total(b, "dead_rows"), 0);
    assert_in_range(deaths(b), 0, 1);
    assert_all_arrive(b);
    assert_int_equal(broker.misordered, 0);
}

CASE(test_message_that_died_on_a_forbidden_topic_is_requeued_on_an_idle_link)
{
    broker.manner = HANGS_UP_AT_ONCE;
    put(b, 4, "iif(i < 4, 'no/a', 'ok'), iif(i < 4, 'k', NULL), 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_all_arrive(b);
    assert_int_equal(broker.misordered, 0);
}

/* Forbidden and allowed messages share one key.  Once the first forbidden message
 * is dead, later allowed messages are delivered.  The relay must not requeue the
 * dead message, because it would arrive out of order. */
CASE(test_forbidden_message_stays_dead_if_a_requeue_would_reorder_its_key)
{
    broker.manner = HANGS_UP_AT_ONCE;
    put(b, 100, "iif(i % 10, 'ok', 'no/a'), 'k', 0");
    relay_open(&b->r);
    for (int i = 0; i < 30; i++) {
        put(b, 1, "'other', NULL, 0");
        run_seconds(b, 60);
    }
    broker.denied = NULL;
    run_seconds(b, 600);
    assert_int_equal(total(b, "dead_rows"), 1);
    assert_int_equal(broker.accepted, 129);
    assert_int_equal(broker.misordered, 0);
}

/* Each probe ends the connection, and nothing else is sent in between. */
CASE(test_refused_probes_do_not_keep_a_quiet_device_offline)
{
    relay_open(&b->r);
    for (broker.manner = REFUSES_HANGS_UP; broker.manner < MANNERS;
         broker.manner++) {
        int offline_s = 0;

        broker.denied = "no/*";
        put(b, 5, "'no/a', NULL, 0");
        run_seconds(b, 1800);
        for (int i = 0; i < 1800; i++) {
            run_seconds(b, 1);
            offline_s += !b->r.out->is_up;
        }
        assert_in_range(offline_s, 0, 20);
        assert_all_arrive(b);
    }
}

/* ---- one bad message ---- */

/* Puts 600 messages.  The broker hangs up whenever it receives the fifth.  That
 * message must become dead, and delay the others only briefly. */
static void assert_poison_is_found(struct bench *b, const char *values)
{
    broker.poison = 5;
    put(b, 600, values);
    relay_open(&b->r);
    assert_in_range(seconds_until(b, 599), 1, 30);
    run_seconds(b, 600);
    assert_int_equal(total(b, "dead_rows"), 1);
    assert_int_equal(total(b, "held_rows"), 0);
}

CASE(test_small_poison_message_dies_if_others_on_its_topic_are_accepted)
{
    assert_poison_is_found(b, "'ok', NULL, 0");
}

CASE(test_small_poison_message_dies_if_it_blocks_its_key)
{
    assert_poison_is_found(b, "'ok/' || (i % 2), iif(i % 2, 'k', NULL), 0");
}

CASE(test_large_poison_messages_die_even_if_their_topic_has_no_good_message)
{
    broker.max_payload = 20000;
    relay_open(&b->r);
    for (int i = 0; i < 3; i++) {
        sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload) VALUES ('log', "
                            "zeroblob(40000))");
        for (int k = 0; k < 10; k++) {
            put(b, 1, "'ok', NULL, 0");
            run_seconds(b, 60);
        }
    }
    assert_int_equal(total(b, "dead_rows"), 3);
}

/* The broker announces its packet limit, as RabbitMQ does on MQTT 5.  The messages
 * are below that limit, so the relay must not blame their size for the hang-ups. */
CASE(test_large_forbidden_messages_do_not_die_if_the_size_limit_is_known)
{
    broker.manner = HANGS_UP_AT_ONCE;
    b->r.out->link.max_packet = 1000000;
    for (int i = 0; i < 5; i++) {
        sql_run(b->w.t.app, "INSERT INTO outbox(topic, payload) VALUES "
                            "('no/log', zeroblob(40000))");
        put(b, 10, "'ok', NULL, 0");
    }
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_int_equal(broker.accepted, 50);
    assert_all_arrive(b);
}

/* ---- every topic is forbidden ---- */

LONG_CASE(test_no_message_dies_if_the_broker_refuses_all_topics_in_any_manner)
{
    relay_open(&b->r);
    for (broker.manner = REFUSES; broker.manner < MANNERS; broker.manner++) {
        broker.denied = "*";
        put(b, 500, "'a/' || (i % 3), NULL, 0");
        run_seconds(b, 6 * 3600);
        assert_int_equal(total(b, "dead_rows"), 0);
        assert_all_arrive(b);
    }
}

/* Each topic has only one message, which is too few for the relay to conclude that
 * the topic is forbidden.  At the longest backoff, there are about 22 connections
 * in an hour. */
CASE(test_reconnects_back_off_if_many_topics_with_one_message_are_forbidden)
{
    relay_open(&b->r);
    for (broker.manner = REFUSES_HANGS_UP; broker.manner < MANNERS;
         broker.manner++) {
        broker.denied = "*";
        put(b, 12, "'a/' || i, NULL, 0");
        run_seconds(b, 3600);
        b->r.out->connects = 0;
        run_seconds(b, 3600);
        print_message("%u connections\n", b->r.out->connects);
        assert_in_range(b->r.out->connects, 1, 45);
        assert_int_equal(total(b, "dead_rows"), 0);
        assert_all_arrive(b);
    }
}

int main(int argc, char **argv)
{
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return run_cases();
}
