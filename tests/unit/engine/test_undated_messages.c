/* SPDX-License-Identifier: MIT */
/* What happens to the messages of a gateway in 1970 when the back end was away at the
 * connect. */
#include "time_world.h"

#define CASE(name) \
    CASE_OF(set_up_world, tear_down, struct engine_fixture *d, name)

static void start_without_back_end(void)
{
    world.is_back_end_away = 1;
    start_relay();
}

static void restart_without_back_end(void)
{
    live_ms(120000);
    reboot(IN_1970);
    start_without_back_end();
}

static const struct dated *put_with(const char *column, const char *value)
{
    world.rows[world.row_count].true_ms = true_ms();
    sql_run(world.d->t.app,
        "INSERT INTO outbox(topic, payload, created_ms, %s)"
        " VALUES ('t', '%d', %lld, %s)",
        column, world.row_count, (long long)world_wall_ms(NULL), value);
    postbag_wake(world.d->p);
    return &world.rows[world.row_count++];
}

static void assert_dated(const struct dated *row, int sends)
{
    assert_string_equal(row->quality, "server");
    assert_in_range(row->error_ms, 0, 2500);
    assert_int_equal(row->sends, sends);
}

/* ---- the back end is up at the put ---- */

CASE(test_message_gets_the_time_of_a_back_end_that_came_after_the_connect)
{
    static const int64_t puts_ms[] = {1500, 5000, 9500, 20000, 1000000};

    (void)d;
    start_without_back_end();
    for (int i = 0; i < 10; i++) {
        live_ms(puts_ms[i / 2]);
        world.is_back_end_away = 0;
        world.up_ms = world.down_ms = 600;
        const struct dated *row = put_as(BY_C, "t", i % 2);

        live_ms(2000);
        assert_dated(row, 1);
        restart_without_back_end();
    }
}

CASE(test_round_trip_of_4_s_causes_no_resend)
{
    (void)d;
    world.up_ms = world.down_ms = 2000;
    start_relay();
    const struct dated *first = put_as(BY_C, "t", 0);

    restart_without_back_end();
    live_ms(9000);
    world.is_back_end_away = 0;
    const struct dated *second = put_as(BY_SQL, "t", 0);

    live_ms(120000);
    assert_dated(first, 1);
    assert_dated(second, 1);
}

CASE(test_short_drain_on_a_slow_link_causes_no_resend)
{
    world.up_ms = world.down_ms = 2000;
    start_relay();
    const struct dated *row = put_as(BY_C, "t", 0);

    assert_int_equal(postbag_drain(d->p, 3000), POSTBAG_EAGAIN);
    live_ms(120000);
    assert_int_equal(row->sends, 1);
    assert_false(row->is_ignored);
}

CASE(test_message_asks_again_after_slow_answers)
{
    (void)d;
    world.up_ms = world.down_ms = 3000;
    start_relay();
    live_ms(100000);
    world.up_ms = world.down_ms = 100;
    const struct dated *alarm = put_as(BY_C, "t", 1);

    live_ms(1000);
    assert_dated(alarm, 1);
}

CASE(test_slow_link_has_only_the_wait_of_the_connect)
{
    (void)d;
    world.up_ms = world.down_ms = 3000;
    start_relay();
    (void)put_as(BY_C, "t", 0);
    (void)put_as(BY_C, "t", 1);
    live_ms(10500);
    for (int i = 0; i < 60; i++) {
        const struct dated *row = put_as(BY_C, "t", i % 2);

        live_ms(TICK_MS);
        assert_int_equal(row->sends, 1);
        live_ms(5000);
    }
}

/* ---- it stays away ---- */

CASE(test_raw_alarm_does_not_wait_for_another_priority)
{
    (void)d;
    start_without_back_end();
    const struct dated *event = put_as(BY_C, "t", 1);

    live_ms(TICK_MS);
    const struct dated *raw = put_as(BY_C, "raw", 3);

    live_ms(TICK_MS);
    assert_int_equal(event->sends, 0);
    assert_int_equal(raw->sends, 1);
}

CASE(test_waits_and_questions_get_rare_while_the_back_end_is_away)
{
    int waits = 0;

    (void)d;
    start_without_back_end();
    for (int i = 0; i < 240; i++) {
        const struct dated *alarm = put_as(BY_C, "t", 1);

        live_ms(2000);
        assert_int_equal(alarm->sends, 1);
        assert_false(alarm->is_ignored);
        waits += alarm->sent_ms - alarm->true_ms > 100;
        live_ms(13000);
    }
    assert_in_range(waits, 3, 6);
    assert_in_range(world.time_questions, 3, 10);
}

CASE(test_readings_do_not_use_up_the_question_of_an_alarm)
{
    (void)d;
    start_without_back_end();
    for (int i = 0; i < 20; i++) {
        (void)put_as(BY_C, "t", 0);
        live_ms(30000);
    }
    world.is_back_end_away = 0;
    const struct dated *alarm = put_as(BY_C, "t", 1);

    live_ms(1000);
    assert_dated(alarm, 1);
}

CASE(test_bulk_that_left_without_a_time_gets_it_by_the_resend)
{
    (void)d;
    start_without_back_end();
    for (enum way way = BY_C; way < WAYS; way++)
        (void)put_as(way, "t", 0);
    live_ms(15000);
    assert_string_equal(world.rows[0].quality, "unset");
    world.is_back_end_away = 0;
    live_ms(100000);
    for (int i = 0; i < WAYS; i++)
        assert_dated(&world.rows[i], 2);
}

CASE(test_message_that_a_resend_would_not_date_is_sent_once)
{
    (void)d;
    start_without_back_end();
    break_link();
    (void)put_as(BY_C, "t", 0);
    reboot(IN_1970);
    start_without_back_end();
    (void)put_with("ttl_ms", "3600000");
    (void)put_with("headers", "'{\"time\":\"2027-01-09T12:00:00Z\"}'");
    live_ms(15000);
    world.is_back_end_away = 0;
    live_ms(100000);
    for (int i = 0; i < world.row_count; i++)
        assert_int_equal(world.rows[i].sends, 1);
}

CASE(test_short_ttl_does_not_wait_even_behind_a_message_that_does)
{
    (void)d;
    start_without_back_end();
    const struct dated *alone = put_with("ttl_ms", "5000");
    const struct dated *plain = put_as(BY_C, "t", 0);
    const struct dated *raw = put_as(BY_C, "raw", 0);

    live_ms(1000);
    const struct dated *behind = put_with("ttl_ms", "14999");
    const struct dated *lasting = put_with("ttl_ms", "15000");

    live_ms(TICK_MS);
    assert_int_equal(alone->sends + behind->sends, 2);
    assert_int_equal(plain->sends + raw->sends + lasting->sends, 0);
    live_ms(10000);
    assert_int_equal(plain->sends + raw->sends + lasting->sends, 3);
}

int main(void)
{
    return run_cases();
}
