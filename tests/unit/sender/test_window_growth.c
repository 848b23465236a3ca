/* SPDX-License-Identifier: MIT */
/* Tests when the send window grows beyond its default on a link with a round trip of
 * 600 ms, and what that does to alarms. */
#include "bench_admin.h"
#include "long_link.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct bench *b, name)

enum { FAST = 1000000, SLOW = 10000, BACKLOG = 3700, BYTES = 100 };

/* Sends a backlog for 16 s, and returns the most messages that were in flight. */
static size_t most_in_flight(struct bench *b, int priority)
{
    (void)wire_up(b, FAST);
    wire_put(b, "t", BACKLOG, BYTES, priority);
    wire_run_ms(b, 16000);
    return b->r.out->most_in_flight;
}

/* Sends a backlog until the window has grown. */
static void grow(struct bench *b)
{
    (void)wire_up(b, FAST);
    wire_put(b, "t", BACKLOG, BYTES, 0);
    for (int i = 0; b->r.out->in_flight < 200; i++) {
        assert_in_range(i, 0, 200);
        wire_run_ms(b, 100);
    }
}

CASE(test_window_grows_to_256_with_receipts)
{
    (void)wire_up(b, FAST);
    wire_put(b, "t", BACKLOG, 10, 0);
    wire_run_ms(b, 16000);
    assert_in_range(b->r.out->most_in_flight, 254, 256);
}

CASE(test_window_grows_less_for_larger_packets)
{
    assert_in_range(most_in_flight(b, 0), 200, 210);
}

CASE(test_receipts_keep_up_with_a_grown_window)
{
    int64_t before;

    b->r.options.bulk_rate = 500;
    grow(b);
    before = count_of("got");
    wire_run_ms(b, 7000);
    assert_true(count_of("got") - before >= 7 * 280);
}

/* Lets the answers of a round trip ask for a pause.  Returns how many messages are
 * sent in the next three seconds. */
static int64_t sent_after_pause(struct bench *b, const char *pause_ms)
{
    b->r.options.bulk_rate = 500;
    consumer.pause_ms = "0";
    grow(b);
    consumer.pause_ms = pause_ms;
    for (int ms = 0; b->r.e.sender.receipts.resume_us == 0;
         ms += LINK_TICK_MS) {
        assert_in_range(ms, 0, 5000);
        wire_run_ms(b, LINK_TICK_MS);
    }
    wire_run_ms(b, 700);
    consumer.pause_ms = "0";
    int64_t before = count_of("got");
    wire_run_ms(b, 3000);
    return count_of("got") - before;
}

CASE(test_pause_of_less_than_a_round_trip_only_halves_the_pace)
{
    assert_in_range(sent_after_pause(b, "50"), 401, 1000);
}

CASE(test_longer_pause_restarts_the_drain)
{
    assert_in_range(sent_after_pause(b, "1000"), 4, 400);
}

CASE(test_window_does_not_grow_without_receipts)
{
    b->r.options.receipt_topic = NULL;
    assert_int_equal(most_in_flight(b, 0), 63);
}

CASE(test_window_does_not_grow_for_topics_without_receipts)
{
    b->r.options.receipt_topics = "other";
    assert_int_equal(most_in_flight(b, 0), 63);
}

CASE(test_window_shrinks_at_a_message_that_needs_no_receipt)
{
    b->r.options.receipt_topics = "t";
    (void)wire_up(b, FAST);
    wire_put(b, "t", 2000, BYTES, 0);
    wire_put(b, "plain", 1000, BYTES, 0);
    for (int i = 0; count_of("got WHERE topic = 'plain'") == 0; i++) {
        assert_in_range(i, 0, 300);
        wire_run_ms(b, 100);
    }
    assert_true(b->r.out->most_in_flight > 200);
    wire_run_ms(b, 3000);
    assert_in_range(count_of("got WHERE topic = 'plain'"), 64, 6 * 63);
}

CASE(test_users_own_window_binds)
{
    b->r.options.window = 64;
    assert_in_range(most_in_flight(b, 0), 63, 64);
}

CASE(test_window_bytes_binds)
{
    b->r.options.window_bytes = 100 * BYTES;
    assert_in_range(most_in_flight(b, 0), 65, 100);
}

CASE(test_receive_maximum_binds)
{
    b->r.out->link.receive_max = 100;
    assert_in_range(most_in_flight(b, 0), 98, 100);
}

CASE(test_window_does_not_grow_with_a_profile)
{
    b->r.options.profile = "aws";
    assert_in_range(most_in_flight(b, 0), 63, 64);
}

CASE(test_window_does_not_grow_for_an_urgent_backlog)
{
    assert_in_range(most_in_flight(b, 1), 63, 64);
}

CASE(test_window_does_not_grow_on_a_slow_link_behind_a_shaper)
{
    (void)wire_up(b, SLOW);
    wire.burst = 32768;
    wire_put(b, "t", 2000, 20, 0);
    wire_run_alarms(b, 45);
    assert_in_range(b->r.out->most_in_flight, 63, 64);
    assert_in_range(wire.worst_alarm_ms, 600, 2000);
}

CASE(test_window_grows_only_as_far_as_the_link_carries)
{
    (void)wire_up(b, 4 * SLOW);
    wire_put(b, "t", BACKLOG, BYTES, 0);
    wire_run_alarms(b, 25);
    assert_in_range(b->r.out->most_in_flight, 100, 190);
    assert_in_range(wire.worst_alarm_ms, 600, 1600);
}

CASE(test_alarm_finds_room_in_a_grown_window)
{
    grow(b);
    wire_run_alarms(b, 4);
    assert_in_range(wire.worst_alarm_ms, 600, 900);
}

CASE(test_alarm_finds_room_while_the_window_shrinks)
{
    b->r.options.receipt_topics = "t";
    (void)wire_up(b, 10 * SLOW);
    wire_put(b, "t", 2000, BYTES, 0);
    wire_put(b, "plain", 1000, BYTES, 0);
    for (int i = 0; count_of("got WHERE topic = 'plain'") == 0; i++) {
        assert_in_range(i, 0, 1000);
        wire_run_ms(b, LINK_TICK_MS);
    }
    assert_true(b->r.out->in_flight > 128);
    wire_put(b, "alarm", 1, 10, 3);
    wire_run_ms(b, 5 * LINK_TICK_MS);
    assert_int_equal(count_of("got WHERE topic = 'alarm'"), 1);
}

CASE(test_window_grows_although_each_puback_takes_a_second_round_trip)
{
    (void)wire_up(b, FAST);
    wire_put(b, "t", BACKLOG, BYTES, 0);
    wire_run_ms(b, 1000);
    wire.trip_ms *= 2;
    wire_run_ms(b, 35000);
    assert_true(b->r.out->most_in_flight > 100);
}

CASE(test_window_shrinks_when_the_link_collapses)
{
    grow(b);
    wire.rate = SLOW;
    wire_run_alarms(b, 30);
    assert_in_range(wire.worst_alarm_ms, 600, 8000);
    b->r.out->most_in_flight = 0;
    wire_run_alarms(b, 10);
    assert_in_range(b->r.out->most_in_flight, 1, 64);
}

CASE(test_new_connection_starts_with_the_default_window)
{
    grow(b);
    fake_lose(b->r.out, POSTBAG_ELINK, 0);
    wire.answered = b->r.out->count;
    b->r.out->most_in_flight = 0;
    wire_run_ms(b, 4000);
    assert_in_range(b->r.out->most_in_flight, 1, 64);
}

/* Each message must arrive, although the broker loses all that were in flight. */
static void assert_backlog_arrives(struct bench *b)
{
    sql_run(consumer.db, "UPDATE wire SET is_lost = 1 WHERE rowid > %d",
        (int)count_of("wire") - 199);
    b->r.out->on_send = NULL;
    b->r.out->auto_settle = 1;
    serve_s(&b->r, 15);
    assert_int_equal(
        count_of("(SELECT DISTINCT substr(sequence, 34) FROM got)"), BACKLOG);
}

CASE(test_cut_repeats_at_most_a_grown_window)
{
    grow(b);
    fake_lose(b->r.out, POSTBAG_ELINK, 0);
    assert_backlog_arrives(b);
    assert_in_range(count_of("wire") - BACKLOG, 199, 255);
}

CASE(test_crash_with_a_grown_window_loses_nothing)
{
    grow(b);
    relay_kill(&b->r);
    relay_open(next_relay(b));
    assert_backlog_arrives(b);
}

CASE(test_replay_does_not_use_a_grown_window)
{
    const struct postbag_replay some = {
        .struct_size = sizeof(some), .from_seq = 1, .to_seq = 300};
    struct postbag_admin *admin = open_admin(b);
    int64_t count = 0;

    b->r.options.keep_s = 86400;
    (void)wire_up(b, FAST);
    wire_put(b, "t", 2500, BYTES, 0);
    for (int i = 0; count_of("got") < 2500; i++) {
        assert_in_range(i, 0, 300);
        wire_run_ms(b, 100);
    }
    wire_run_ms(b, 1000);
    assert_true(b->r.out->most_in_flight > 200);
    b->r.out->most_in_flight = 0;
    assert_ok(postbag_admin_replay(admin, &some, &count, NULL));
    postbag_admin_close(admin);
    wire_run_ms(b, 8000);
    assert_int_equal(count_of("wire"), 2800);
    /* A question for receipts may be in flight too. */
    assert_in_range(b->r.out->most_in_flight, 1, 65);
}

CASE(test_window_shrinks_when_the_broker_throttles)
{
    grow(b);
    fake_settle(b->r.out, wire.answered++, 0x97);
    wire_run_ms(b, 800);
    b->r.out->most_in_flight = 0;
    wire_run_ms(b, 2000);
    assert_in_range(b->r.out->most_in_flight, 1, 64);
}

int main(void)
{
    return run_cases();
}
