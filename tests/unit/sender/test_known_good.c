/* SPDX-License-Identifier: MIT */
/* Tests that the relay repeats a delivered message only as a last resort, and never
 * after a newer one of its key. */
#include "acl_broker.h"
#include "postbag/admin.h"

#define READING "'gw/t', 'k', 0"
#define ALARM "'gw/alarm', 'k', 1"

static int breaks;

static int breaks_after_the_second(long long seq)
{
    return seq == 2 && breaks-- > 0;
}

static int breaks_two_times_in_five(long long seq)
{
    static uint32_t bits = 1;

    (void)seq;
    bits = bits * 1664525 + 1013904223;
    return (bits >> 16) % 5 < 2;
}

static void deliver_in_order(struct bench *b, int count)
{
    relay_open(&b->r);
    put(b, count, READING);
    for (int i = 0; i < 100 && total(b, "delivered") < count; i++)
        run_seconds(b, 300);
    assert_int_equal(broker.stale, 0);
    assert_int_equal(total(b, "delivered"), count);
}

CASE(test_door_opens_once_although_the_link_breaks_ten_times)
{
    breaks = 10;
    broker.loses_puback = breaks_after_the_second;
    deliver_in_order(b, 2);
}

CASE(test_suspect_is_tried_first_although_its_key_waits)
{
    breaks = 4;
    broker.loses_puback = breaks_after_the_second;
    deliver_in_order(b, 5);
}

CASE(test_no_reading_goes_backwards_on_a_link_that_breaks_at_random)
{
    broker.loses_puback = breaks_two_times_in_five;
    deliver_in_order(b, 400);
}

CASE(test_nothing_is_repeated_if_the_acl_is_corrected_during_a_restart)
{
    deliver_in_order(b, 3);
    broker.denied = "gw/t";
    put(b, 3, READING);
    run_seconds(b, 60);
    relay_close(&b->r);
    reinit(b);
    relay_open(&b->r);
    assert_all_arrive(b);
    assert_int_equal(broker.repeats, 0);
}

static void let_the_fifth_die(struct bench *b, int count, const char *values)
{
    broker.poison = 5;
    relay_open(&b->r);
    put(b, count, values);
    run_seconds(b, 120);
    assert_int_equal(total(b, "dead_rows"), 1);
    assert_int_equal(broker.accepted, count - 1);
}

static void requeue(struct bench *b)
{
    sql_run(b->w.t.app, "UPDATE outbox_held SET state = 'retry', attempts = 0,"
                        " due_boot = NULL, due_ms = NULL, dead_ms = NULL");
    run_seconds(b, 60);
}

CASE(test_readings_pass_a_requeued_bad_one_and_no_old_one_follows_them)
{
    let_the_fifth_die(b, 50, READING);
    requeue(b);
    assert_int_equal(broker.stale, 0);
    put(b, 2, READING);
    run_seconds(b, 900);
    assert_int_equal(broker.stale, 0);
    assert_int_equal(broker.accepted, 51);
}

CASE(test_no_repeat_follows_a_purged_message_of_the_key_on_another_topic)
{
    let_the_fifth_die(b, 6, "iif(i > 5, 'gw/u', 'gw/t'), 'k', 0");
    put(b, 600, "'other', NULL, 0");
    run_seconds(b, 60);
    assert_true(sql_get(b->w.t.app, "SELECT min(seq) FROM outbox") > 6);
    requeue(b);
    run_seconds(b, 3600);
    assert_int_equal(broker.stale, 0);
}

CASE(test_no_repeat_follows_a_newer_message_of_the_key_with_another_priority)
{
    deliver_in_order(b, 3);
    put(b, 1, "'gw/t', 'k', 2");
    run_seconds(b, 10);
    broker.poison = 5;
    put(b, 3, READING);
    run_seconds(b, 120);
    assert_int_equal(broker.stale, 0);
    assert_int_equal(broker.accepted, 6);
}

CASE(test_alarms_pass_a_bad_one_that_follows_a_reading_of_their_key)
{
    relay_open(&b->r);
    put(b, 2, "'gw/t', 'k', i % 2");
    run_seconds(b, 2);
    broker.poison = 3;
    put(b, 3, "'gw/t', 'k', 1");
    run_seconds(b, 120);
    assert_int_equal(broker.stale, 0);
    assert_int_equal(broker.accepted, 4);
}

/* Puts a bad reading between good ones.  The relay then runs only briefly, every
 * quarter of an hour. */
static void pass_in_short_runs(struct bench *b, int runs, int seconds)
{
    broker.first_bad = 2;
    broker.bad_count = 1;
    put(b, 4, READING);
    for (int i = 0; i < runs && broker.accepted < 3; i++) {
        relay_open(&b->r);
        run_seconds(b, seconds);
        relay_close(&b->r);
        sim_pass_ms(&b->w.sim, 900000);
        reinit(b);
    }
    assert_int_equal(broker.stale, 0);
    assert_int_equal(broker.accepted, 3);
}

CASE(test_short_runs_get_past_a_message_that_the_broker_hangs_up_on)
{
    broker.manner = HANGS_UP;
    pass_in_short_runs(b, 5, 7);
}

CASE(test_short_runs_get_past_a_message_that_the_broker_refuses)
{
    broker.manner = REFUSES;
    pass_in_short_runs(b, 16, 2);
}

CASE(test_bad_message_that_blocks_nothing_is_dead_in_the_end)
{
    broker.poison = 2;
    relay_open(&b->r);
    put(b, 2, READING);
    run_seconds(b, 3600);
    assert_int_equal(total(b, "dead_rows"), 1);
}

/* Puts three readings, and lets the broker hang up on the first. */
static void put_a_bad_one(struct bench *b)
{
    broker.poison = newest(b) + 1;
    put(b, 3, READING);
    run_seconds(b, 3600);
}

CASE(test_only_the_last_delivered_message_is_repeated)
{
    deliver_in_order(b, 5);
    put_a_bad_one(b);
    assert_in_range(broker.repeats, 1, 12);
    assert_int_equal(broker.stale, 0);
    assert_int_equal(broker.accepted, 7);
}

CASE(test_readings_pass_a_bad_one_that_follows_an_alarm_of_their_key)
{
    deliver_in_order(b, 1);
    put(b, 1, ALARM);
    run_seconds(b, 10);
    put_a_bad_one(b);
    assert_int_equal(broker.accepted, 4);
}

CASE(test_readings_pass_a_bad_one_while_a_copy_of_a_newer_alarm_is_kept)
{
    deliver_in_order(b, 1);
    broker.poison = 3;
    put(b, 2, ALARM);
    run_seconds(b, 3600);
    assert_int_equal(total(b, "dead_rows"), 1);
    put_a_bad_one(b);
    assert_int_equal(broker.accepted, 4);
}

CASE(test_no_repeat_follows_a_newer_message_of_its_own_priority)
{
    relay_open(&b->r);
    put(b, 1, "'gw/t', 'k', 1");
    put(b, 1, ALARM);
    run_seconds(b, 10);
    put_a_bad_one(b);
    assert_int_equal(broker.stale, 0);
}

CASE(test_discarded_message_is_never_sent_to_test_its_topic)
{
    const struct postbag_admin_config config = {.struct_size = sizeof(config),
        .db_path = b->w.t.path,
        .port = b->r.options.port,
        .writable = 1};
    struct postbag_admin *a;

    broker.denied = "gw/t";
    relay_open(&b->r);
    put(b, 1, READING);
    run_seconds(b, 10);
    assert_ok(postbag_admin_open(&a, &config, NULL));
    assert_ok(postbag_admin_discard(a, NULL, 1, NULL));
    postbag_admin_close(a);
    /* A restart makes the relay forget that the topic was forbidden. */
    relay_close(&b->r);
    reinit(b);
    broker.denied = NULL;
    relay_open(&b->r);
    put_a_bad_one(b);
    assert_false(broker.has[1]);
}

CASE(test_repeat_does_not_replace_a_newer_retained_value)
{
    relay_open(&b->r);
    sql_run(b->w.t.app,
        "INSERT INTO outbox(topic, key, retain, payload)"
        " VALUES ('gw/t', 'k', 1, 'old'), ('gw/t', 'j', 1, 'new')");
    run_seconds(b, 10);
    put_a_bad_one(b);
    assert_true(broker.repeats > 0);
    assert_int_equal(broker.retained, 2);
}

int main(void)
{
    return run_cases();
}
