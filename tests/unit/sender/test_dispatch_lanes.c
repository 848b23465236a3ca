/* SPDX-License-Identifier: MIT */
/*
 * Tests how the relay shares its sends between the lanes. Urgent messages go first,
 * but each lower lane gets a share. Both rules must also apply when messages are
 * large, held or unreadable.
 */
#include "sender/sender.h"

#include <sqlite3.h>

#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

enum { REFUSED = 0x80 };

/* Puts `count` messages of this topic and size into a lane. */
static void put_lane(
    struct relay *r, const char *topic, int lane, int count, int size)
{
    sql_run(r->world->t.app,
        "INSERT INTO outbox(topic, payload, priority)"
        " WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL"
        "  SELECT i + 1 FROM n WHERE i < %d)"
        " SELECT '%s', zeroblob(%d), %d FROM n",
        count, topic, size, lane);
}

/*
 * Repeats this `pubacks` times: acknowledge the oldest message in flight, and run a
 * relay step.
 */
static void settle(struct relay *r, int pubacks)
{
    relay_step(r);
    for (size_t i = 0; i < r->out->count && pubacks > 0; i++) {
        if (r->out->sent[i].is_settled)
            continue;
        fake_settle(r->out, i, 0);
        relay_step(r);
        pubacks--;
    }
}

/* Counts the sends with this topic, from index `from` up to but excluding `to`. */
static int count_topic(
    const struct relay *r, const char *topic, size_t from, size_t to)
{
    int count = 0;

    assert_true(to <= r->out->count);
    for (size_t i = from; i < to; i++)
        count += strcmp(r->out->sent[i].topic, topic) == 0;
    return count;
}

/* ---- the share of the sends that a lower lane gets ---- */

CASE(test_bulk_gets_one_send_in_eight_while_urgent_rows_wait)
{
    struct relay *r = bench_up(b);

    put_lane(r, "bulk", 0, 200, 10);
    put_lane(r, "urgent", 2, 1000, 10);
    settle(r, 800);
    assert_int_equal(count_topic(r, "bulk", 0, 800), 100);
    for (size_t i = 0; i < 800; i += 8)
        assert_int_equal(count_topic(r, "bulk", i, i + 8), 1);
}

CASE(test_option_lane_share_sets_how_often_bulk_is_sent)
{
    struct relay *r;

    b->r.options.lane_share = 100;
    r = bench_up(b);
    put_lane(r, "bulk", 0, 200, 10);
    put_lane(r, "urgent", 1, 1000, 10);
    settle(r, 800);
    assert_int_equal(count_topic(r, "bulk", 0, 800), 8);
}

CASE(test_every_lane_gets_its_share_with_a_receive_maximum_of_one)
{
    struct relay *r;

    b->r.out->link.receive_max = 1;
    r = bench_up(b);
    put_lane(r, "l0", 0, 100, 10);
    put_lane(r, "l1", 1, 200, 10);
    put_lane(r, "l2", 2, 400, 10);
    put_lane(r, "l3", 3, 800, 10);
    settle(r, 512);
    assert_int_equal(r->out->most_in_flight, 1);
    assert_int_equal(count_topic(r, "l0", 0, 512), 64);
    assert_int_equal(count_topic(r, "l1", 0, 512), 56);
    assert_int_equal(count_topic(r, "l2", 0, 512), 49);
    assert_int_equal(count_topic(r, "l3", 0, 512), 343);
}

/* After seven alarms, the option lane_share gives the bulk lane a turn. The eighth
 * alarm must still be sent in the same relay step, because window_bytes has room
 * for it. */
CASE(test_alarm_is_sent_in_the_same_step_in_which_bulk_gets_its_turn)
{
    struct relay *r;

    b->r.options.window_bytes = 8000;
    r = bench_up(b);
    put_lane(r, "bulk", 0, 30, 296);
    relay_step(r);
    assert_int_equal(r->out->count, 23);
    put_lane(r, "alarm", 3, 8, 45);
    relay_step(r);
    assert_int_equal(fake_count(r->out, "alarm"), 8);
    assert_int_equal(fake_count(r->out, "bulk"), 24);
}

/*
 * The last slot of the window is kept for urgent messages. Bulk may take it only to
 * get its lane_share while urgent rows are waiting.
 *
 * Here, seven urgent sends have earned bulk a turn, and only the last slot is free.
 * But no urgent row waits, so the slot must stay free for an alarm.
 */
CASE(test_bulk_leaves_the_last_slot_free_if_no_urgent_row_waits)
{
    struct relay *r;

    b->r.window = 4;
    r = bench_up(b);
    put_lane(r, "bulk", 0, 20, 10);
    relay_step(r);
    for (size_t i = 0; i < 7; i++) {
        put_lane(r, "urgent", 1, 1, 10);
        relay_step(r);
        fake_settle(r->out, 3 + i, 0);
    }
    relay_step(r);
    assert_int_equal(fake_count(r->out, "bulk"), 3);
    put_lane(r, "alarm", 3, 1, 10);
    relay_step(r);
    assert_int_equal(r->out->in_flight, 4);
    settle(r, 30);
    assert_int_equal(fake_count(r->out, "bulk"), 20);
    assert_int_equal(fake_count(r->out, "alarm"), 1);
}

CASE(test_bulk_gets_its_share_while_the_broker_throttles)
{
    struct relay *r = bench_up(b);

    put_lane(r, "bulk", 0, 200, 10);
    put_lane(r, "urgent", 1, 1000, 10);
    relay_step(r);
    for (int i = 0; i < 8; i++)
        fake_settle(r->out, (size_t)i, 0x97);
    relay_run_ms(r, 1001);
    assert_int_equal(r->sender->flow.allowed, 1);
    r->sender->flow.allowed = 2;
    settle(r, 300);
    assert_in_range(count_topic(r, "bulk", 64, 304), 29, 31);
}

/* ---- large messages ---- */

/* A large urgent message waits until enough of window_bytes is free.  Meanwhile,
 * small bulk messages must not take the bytes that each PUBACK frees. */
CASE(test_small_bulk_does_not_starve_a_large_urgent_message)
{
    struct relay *r;

    b->r.options.window_bytes = 4000;
    r = bench_up(b);
    put_lane(r, "bulk", 0, 300, 96);
    relay_step(r);
    assert_int_equal(r->out->in_flight, 35);
    put_lane(r, "urgent", 1, 1, 2994);
    settle(r, 25);
    assert_int_equal(count_topic(r, "urgent", 35, 36), 1);
}

CASE(test_small_urgent_messages_do_not_starve_a_large_bulk_message)
{
    struct relay *r;

    b->r.options.window_bytes = 4000;
    r = bench_up(b);
    put_lane(r, "urgent", 1, 300, 94);
    put_lane(r, "bulk", 0, 2, 6000);
    settle(r, 100);
    assert_int_equal(fake_count(r->out, "bulk"), 2);
    /* Each bulk message was in flight alone, because it exceeds window_bytes. */
    assert_int_equal(r->out->most_bytes, 6004);
}

/* ---- held messages ---- */

static struct relay *refusing(struct bench *b, const char *topic)
{
    b->r.out->refuse_topic = topic;
    b->r.out->refuse_reason = REFUSED;
    b->r.out->auto_settle = 1;
    return bench_up(b);
}

/* Retried bulk messages must leave one slot of the window free for urgent messages,
 * just as new bulk messages do. */
CASE(test_retries_of_bulk_leave_a_window_slot_for_an_alarm)
{
    struct relay *r;

    b->r.window = 4;
    b->r.options.ack_batch = 1;
    b->w.sim.random_byte = 0;
    r = refusing(b, "held");
    put_lane(r, "held", 0, 10, 10);
    put_lane(r, "alarm", 3, 1, 10);
    relay_run_ms(r, 50);
    assert_int_equal(r->out->count, 11);
    r->out->auto_settle = 0;
    relay_run_ms(r, 2000);
    assert_int_equal(r->out->in_flight, 3);
    put_lane(r, "alarm", 3, 1, 10);
    relay_step(r);
    assert_string_equal(r->out->sent[14].topic, "alarm");
}

CASE(test_bulk_retries_get_only_their_lane_share_while_urgent_rows_wait)
{
    struct relay *r;

    b->r.out->link.receive_max = 1;
    b->w.sim.random_byte = 0;
    b->r.out->auto_settle = 1;
    b->r.out->reason = REFUSED;
    r = bench_up(b);
    put_lane(r, "held", 0, 10, 10);
    relay_run_ms(r, 50);
    assert_int_equal(r->out->count, 10);
    r->out->auto_settle = 0;
    relay_run_ms(r, 2000);
    put_lane(r, "urgent", 1, 100, 10);
    assert_int_equal(r->out->count, 11);
    settle(r, 80);
    assert_int_equal(count_topic(r, "held", 11, 91), 9);
    assert_int_equal(count_topic(r, "held", 0, 91), 20);
    settle(r, 30);
    assert_int_equal(
        sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"), 0);
}

/* The relay must look for due retries after each PUBACK. Otherwise the backlog
 * would take every window slot that becomes free. */
CASE(test_backlog_does_not_starve_the_retry_of_a_held_message)
{
    struct relay *r;

    b->r.out->link.receive_max = 1;
    b->w.sim.random_byte = 0;
    b->r.out->reason = REFUSED;
    b->r.out->auto_settle = 1;
    r = bench_up(b);
    put_lane(r, "held", 0, 1, 10);
    relay_run_ms(r, 50);
    r->out->auto_settle = 0;
    put_lane(r, "bulk", 0, 50, 10);
    /* The retry becomes due in this time, but a bulk message fills the window. */
    relay_run_ms(r, 1950);
    assert_int_equal(r->out->count, 2);
    fake_settle(r->out, 1, 0);
    relay_step(r);
    assert_string_equal(r->out->sent[2].topic, "held");
}

/* The broker always refuses the held messages, and only one message may be in
 * flight.  Retries and new messages must take turns, so that neither starves. */
CASE(test_retries_alternate_with_new_messages)
{
    struct relay *r;
    size_t first;

    b->r.out->link.receive_max = 1;
    b->r.options.ack_batch = 1;
    b->r.options.retry_base_ms = 10;
    b->r.options.retry_cap_ms = 10;
    b->r.options.max_attempts = 1000000;
    r = refusing(b, "held");
    put_lane(r, "held", 0, 50, 10);
    relay_run_ms(r, 50);
    r->out->auto_settle = 0;
    put_lane(r, "good", 0, 100, 10);
    first = r->out->count;
    for (size_t i = first; i < first + 202; i++) {
        int goods = count_topic(r, "good", i - 1, i);

        relay_run_ms(r, 20);
        goods += count_topic(r, "good", i, i + 1);
        assert_true(goods < 2);
        fake_settle(r->out, i, count_topic(r, "good", i, i + 1) ? 0 : REFUSED);
    }
    assert_int_equal(fake_count(r->out, "good"), 100);
}

/* The broker lowers its packet limit below the size of five held messages. A relay
 * step makes only one of them dead. The relay must run the next step without a
 * delay, so that all five are soon dead. */
CASE(test_held_messages_above_a_new_packet_limit_become_dead_at_once)
{
    struct relay *r;

    b->r.options.ack_batch = 1;
    b->r.out->auto_settle = 1;
    b->r.out->reason = REFUSED;
    b->w.sim.random_byte = 0xff;
    r = bench_up(b);
    put_lane(r, "held", 0, 5, 1000);
    relay_run_ms(r, 50);
    r->link->info.max_packet = 500;
    relay_run_ms(r, 1000);
    assert_int_equal(r->out->count, 5);
    assert_int_equal(sql_get(b->w.t.app, "SELECT count(*) FROM outbox_held"
                                         " WHERE state = 'dead'"),
        5);
}

/* Once held_max_rows is reached, new messages wait in the log.  The held messages
 * must still be retried, or that wait would never end. */
CASE(test_held_messages_are_retried_while_held_max_rows_is_reached)
{
    struct relay *r;

    b->r.options.held_max_rows = 8;
    b->r.options.retry_base_ms = 100;
    b->r.options.retry_cap_ms = 100;
    b->r.options.max_attempts = 1000000;
    r = refusing(b, "held");
    put_lane(r, "held", 0, 20, 10);
    put_lane(r, "good", 0, 20, 10);
    relay_run_ms(r, 20000);
    assert_int_equal(fake_count(r->out, "good"), 0);
    assert_true(fake_count(r->out, "held") > 7 * 50);
    r->out->refuse_topic = NULL;
    relay_run_ms(r, 10000);
    assert_int_equal(fake_count(r->out, "good"), 20);
}

/* ---- unreadable rows ---- */

/* Makes one bulk row unreadable, as a damaged page would, and checks that only the
 * bulk lane stops. `bulk_before` is the number of rows before that row. If it is
 * large, the error occurs while the lane scans ahead. If it is small, the error
 * occurs when the row is fetched for sending. */
static void check_unreadable(struct bench *b, int bulk_before)
{
    struct relay *r = bench_up(b);
    struct sqlite3 *db = r->e.db.handle;

    put_lane(r, "bulk", 0, bulk_before, 10);
    put_lane(r, "bad", 0, 1, 5000);
    put_lane(r, "later", 0, 1, 10);
    relay_step(r);
    assert_int_equal(r->out->in_flight, 63);
    put_lane(r, "urgent", 1, 300, 10);
    (void)sqlite3_limit(db, SQLITE_LIMIT_LENGTH, 2000);
    settle(r, 63);
    r->out->auto_settle = 1;
    (void)fake_settle_all(r->out, 0);
    relay_run_ms(r, 60000);
    assert_int_equal(fake_count(r->out, "urgent"), 300);
    assert_int_equal(fake_count(r->out, "bad"), 0);
    assert_int_equal(fake_count(r->out, "later"), 0);
    assert_true(r->errors > 0);
    (void)sqlite3_limit(db, SQLITE_LIMIT_LENGTH, 1000000);
    relay_run_ms(r, 60000);
    assert_int_equal(fake_count(r->out, "bad"), 1);
    assert_int_equal(fake_count(r->out, "later"), 1);
}

CASE(test_row_that_cannot_be_scanned_stops_only_its_lane)
{
    check_unreadable(b, 300);
}

CASE(test_row_that_cannot_be_fetched_stops_only_its_lane)
{
    check_unreadable(b, 70);
}

/* Lane 3 fails to read its row.  Then lane 1 tries to reserve its row and finds
 * that the lease is lost.  The step must report the lost lease rather than the read
 * error, and no lane may send. */
CASE(test_lost_lease_stops_every_lane)
{
    struct relay *r = bench_up(b);
    size_t before;

    put_lane(r, "bulk", 0, 10, 10);
    r->out->auto_settle = 1;
    relay_run_ms(r, 2000);
    before = r->out->count;
    put_lane(r, "unread", 3, 1, 5000);
    put_lane(r, "unreserved", 1, 1, 10);
    put_lane(r, "bulk", 0, 10, 10);
    (void)sqlite3_limit(r->e.db.handle, SQLITE_LIMIT_LENGTH, 2000);
    sql_run(b->w.t.app, "UPDATE outbox_dest SET epoch = epoch + 1");
    relay_step(r);
    assert_int_equal(r->err, POSTBAG_EFENCED);
    assert_int_equal(r->e.lease.is_owner, 0);
    assert_int_equal(r->out->count, before);
}

int main(void)
{
    return run_cases();
}
