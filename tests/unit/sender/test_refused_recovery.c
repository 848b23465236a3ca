/* SPDX-License-Identifier: MIT */
/* ctest: full */
/* Tests that a refused topic does not delay other topics, and that its messages
 * arrive without an operator once the broker allows it. */
#include "acl_broker.h"
#include "sender/sender.h"

/* Two thirds of the backlog share one key.  So the lane's first row usually has
 * that key, and is in flight or waiting.  A refused row further back in the lane
 * must not stall the drain. */
CASE(test_drain_never_pauses_for_a_refused_topic_if_most_rows_share_a_key)
{
    int pause_s = 0;

    b->r.options.bulk_rate = 100;
    b->r.options.ack_delay_ms = 10000;
    broker.round_trip_ms = 40;
    put(b, 5, "'no/a', NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 1800);
    put(b, 2000,
        "iif(i % 400 = 99, 'no/a', 'ok'), iif(i % 3 AND i % 400 <> 99, 'k', "
        "NULL), 0");
    while (broker.accepted < 1995) {
        int before = broker.accepted;

        run_seconds(b, 1);
        pause_s = broker.accepted == before ? pause_s + 1 : 0;
        assert_in_range(pause_s, 0, 1);
    }
    assert_all_arrive(b);
}

CASE(test_relay_logs_in_again_once_an_hour_while_a_topic_is_refused)
{
    broker.reads_rights_at_login = 1;
    put(b, 20, "'no/a', NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 5 * 3600 + 1800);
    assert_int_equal(b->r.out->connects, 6);
    broker.denied = NULL;
    run_seconds(b, 3600 + 600);
    assert_int_equal(broker.accepted, 20);
    run_seconds(b, 5 * 3600);
    assert_int_equal(b->r.out->connects, 7);
}

/* Two topics are forbidden, and then the broker allows one of them.  A probe of the
 * other topic can end the connection before the broker has answered the probe of
 * the allowed one. */
CASE(test_corrected_acl_lets_one_topic_drain_while_another_stays_forbidden)
{
    relay_open(&b->r);
    for (broker.manner = REFUSES; broker.manner < MANNERS; broker.manner++) {
        int before = broker.accepted;

        broker.denied = "no/*";
        put(b, 300, "iif(i IN (2, 3), 'no/rare', 'no/busy'), NULL, 0");
        put(b, 1, "'ok', NULL, 0");
        run_seconds(b, 1800);
        broker.denied = "no/busy";
        run_seconds(b, 1800);
        assert_int_equal(broker.accepted - before, 3);
        assert_int_equal(total(b, "held_rows"), 298);
        assert_all_arrive(b);
    }
}

/* Five topics are forbidden, and then the broker allows one of them.  That topic's
 * first message has become a suspect.  The relay retries a suspect only after
 * another message has got a PUBACK. */
CASE(test_suspect_arrives_once_its_topic_is_allowed_even_if_others_are_not)
{
    broker.manner = HANGS_UP_AT_ONCE;
    put(b, 100, "iif(i % 2, 'ok', 'no/' || (i / 2 % 5)), NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    broker.denied = "no/[1-4]";
    for (int i = 0; i < 3600 && broker.accepted == 50; i++)
        run_seconds(b, 1);
    run_seconds(b, 60);
    assert_int_equal(broker.accepted, 60);
}

/* The relay sends its probes in rounds, with a backoff between them.  A round may
 * begin its search for a probe at a random waiting message.  Here all messages
 * share a key, so only the oldest may be sent. */
CASE(test_each_round_sends_a_probe_although_all_messages_share_a_key)
{
    put(b, 300, "'no/a', 'k', 0");
    relay_open(&b->r);
    run_seconds(b, 600);
    for (int i = 0; i < 9; i++) {
        int refusals = broker.refusals;

        run_seconds(b, 301);
        assert_true(broker.refusals > refusals);
    }
}

/* When `postbag relay` reloads an unchanged configuration, it calls
 * postbag_reconnect.  The test requests a new connection as that function does. */
CASE(test_reconnect_request_makes_the_relay_send_a_probe_at_once)
{
    relay_open(&b->r);
    for (broker.manner = REFUSES; broker.manner < MANNERS; broker.manner++) {
        broker.denied = "no/*";
        put(b, 20, "'no/a', NULL, i = 1");
        run_seconds(b, 3000);
        broker.denied = NULL;
        postbag__link_note_renewal(b->r.link);
        run_seconds(b, 7);
        assert_int_equal(broker.accepted, newest(b));
    }
}

CASE(test_reported_time_of_the_next_probe_is_accurate)
{
    int64_t wait_s;
    int refusals;

    put(b, 20, "'no/a', NULL, 0");
    relay_open(&b->r);
    run_seconds(b, 1800);
    wait_s = (postbag__sender_waits(b->r.sender).probe_ms -
                 b->w.sim.mono_us / 1000) /
             1000;
    refusals = broker.refusals;
    run_seconds(b, wait_s);
    assert_int_equal(broker.refusals, refusals);
    run_seconds(b, 2);
    assert_int_equal(broker.refusals, refusals + 1);
    assert_all_arrive(b);
    assert_int_equal(postbag__sender_waits(b->r.sender).probe_ms, 0);
}

/* A broker also disconnects with "not authorized" when an access token expires.  So
 * one such disconnect must not make the relay treat the topic as forbidden. */
CASE(test_one_refusal_by_disconnect_delays_an_alarm_only_briefly)
{
    broker.manner = DISCONNECTS;
    relay_open(&b->r);
    for (int turn = 1; turn <= 10; turn++) {
        broker.denied = "alarm";
        put(b, 1, "'alarm', NULL, 3");
        while (broker.refusals < turn) {
            b->w.sim.mono_us += 100000;
            relay_step(&b->r);
            serve(b->r.out);
        }
        broker.denied = NULL;
        relay_step(&b->r);
        put(b, 1, "'reading', NULL, 0");
        run_seconds(b, 5);
        assert_int_equal(broker.accepted, 2 * turn);
        run_seconds(b, 3600);
    }
}

int main(int argc, char **argv)
{
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return run_cases();
}
