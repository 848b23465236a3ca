/* SPDX-License-Identifier: MIT */
/* Tests a broker that refuses by ending the connection.  The relay must distinguish
 * a forbidden topic, whose messages wait, from one bad message, which dies. */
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

/* Drains 600 messages, of which `values` makes 60 forbidden, once for each manner
 * of refusing.  Each drain follows a long outage, and must take at most
 * `seconds`. */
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

CASE(test_allowed_backlog_passes_within_a_minute_however_the_broker_refuses)
{
    drain_in_each_manner(b, "iif(i % 10, 'ok', 'no/a'), NULL, 0", 45);
}

CASE(test_allowed_backlog_passes_although_four_topics_are_forbidden)
{
    drain_in_each_manner(
        b, "iif(i % 10, 'ok', 'no/' || (i / 10 % 4)), NULL, 0", 75);
}

/* Each topic needs its own search, but the backoff must not grow meanwhile. */
LONG_CASE(test_allowed_backlog_passes_although_twenty_topics_are_forbidden)
{
    drain_in_each_manner(
        b, "iif(i % 10, 'ok', 'no/' || (i / 10 % 20)), NULL, 0", 100);
}

CASE(test_allowed_batches_pass_within_a_minute_however_the_broker_refuses)
{
    b->r.options.batch_max = 100;
    drain_in_each_manner(b, "iif(i % 10, 'ok', 'no/a'), NULL, 0", 60);
}

CASE(test_two_alarms_on_a_forbidden_topic_wait_also_across_restarts)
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

/* The first message is alone on its topic, so it dies as a bad message.  The second
 * shows that the topic is at fault. */
CASE(test_rare_messages_on_a_forbidden_topic_all_arrive_without_an_operator)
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

CASE(test_restart_does_not_search_again_for_a_topic_that_is_known_as_refused)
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

/* The first message holds up its key, so it dies to let the next one show whether
 * the topic is at fault.  It must come back, and keep its place. */
CASE(test_forbidden_topic_with_one_key_arrives_whole_and_in_order)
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

CASE(test_message_that_was_given_up_returns_although_nothing_else_is_sent)
{
    broker.manner = HANGS_UP_AT_ONCE;
    put(b, 4, "iif(i < 4, 'no/a', 'ok'), iif(i < 4, 'k', NULL), 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    assert_all_arrive(b);
    assert_int_equal(broker.misordered, 0);
}

/* Here allowed messages of the key pass the first one once it is dead, so it must
 * not come back. */
CASE(
    test_forbidden_topic_that_shares_a_key_costs_one_dead_letter_and_keeps_the_order)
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

/* Message 5 of 600 ends each connection.  It must die, and delay the others only
 * briefly. */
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

CASE(test_small_message_that_ends_connections_dies_once_its_topic_is_accepted)
{
    assert_poison_is_found(b, "'ok', NULL, 0");
}

CASE(test_small_message_that_ends_connections_dies_if_it_holds_up_its_key)
{
    assert_poison_is_found(b, "'ok/' || (i % 2), iif(i % 2, 'k', NULL), 0");
}

CASE(test_large_messages_that_end_connections_die_on_a_topic_of_their_own)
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

/* RabbitMQ announces its limit on MQTT 5, so the size cannot be the cause. */
CASE(test_large_messages_wait_with_their_topic_if_the_size_limit_is_known)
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

/* Each topic has a single message, so none is ever blocked.  At the longest
 * backoff, there are about 22 connections in an hour. */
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
