/* SPDX-License-Identifier: MIT */
/* A gateway without NTP dates its messages by the server's time, and lets dated commands
 * wait for that time. */
#include "time_world.h"

#define CASE(name) \
    CASE_OF(set_up_world, tear_down, struct engine_fixture *d, name)

static const int64_t wrong_clocks[] = {IN_1970, -3 * HOUR_MS, 2 * HOUR_MS};

/* Returns the number of the first row. */
static int put_each(enum way end)
{
    int first = world.row_count;

    for (enum way way = BY_C; way < end; way++)
        (void)put_as(way, "t", 0);
    return first;
}

static void assert_rows(int first, const char *quality, int64_t most_error_ms)
{
    assert_true(first < world.row_count);
    for (int i = first; i < world.row_count; i++) {
        assert_true(world.rows[i].sends > 0);
        assert_string_equal(world.rows[i].quality, quality);
        assert_in_range(world.rows[i].error_ms, 0, most_error_ms);
    }
}

static void start_offline(void)
{
    world.is_back_end_away = 1;
    start_relay();
    break_link();
    world.is_back_end_away = 0;
}

static void presume(int64_t error_ms)
{
    set_clock(error_ms);
    world.is_unsynced = 0;
    world.is_presumed = 1;
}

/* ---- the question ---- */

static void expect_report_first(void *ctx, const struct postbag_frame *f)
{
    assert_int_equal(fake_count(world.d->out, "h"), 1);
    hear_question(ctx, f);
}

static void watch_questions(void)
{
    world.d->out->on_value = expect_report_first;
}

/* The back end sends commands at a first contact, and must know the board by then. */
CASE(test_health_report_precedes_the_first_question)
{
    d->c.health_topic = "h";
    world.set_up_consumers = watch_questions;
    start_relay();
    assert_int_equal(world.time_questions, 1);
}

/* ---- times ---- */

CASE(test_backlog_and_live_messages_get_the_true_time)
{
    (void)d;
    for (int i = 0; i < 3; i++) {
        start_offline();
        int first = put_each(WAYS);

        live_ms(60000);
        mend_link();
        live_ms(1000);
        (void)put_each(WAYS);
        live_ms(1000);
        assert_rows(first, "server", TICK_MS);
        reboot(wrong_clocks[(i + 1) % 3]);
    }
}

CASE(test_backlog_keeps_the_true_time_through_a_reboot)
{
    (void)d;
    for (int i = 0; i < 3; i++) {
        start_relay();
        live_ms(1000);
        break_link();
        int first = put_each(BY_SQL);

        reboot(0);
        synchronize();
        start_relay();
        live_ms(1000);
        assert_rows(first, "server", TICK_MS);
        reboot(wrong_clocks[(i + 1) % 3]);
    }
}

CASE(test_rows_of_a_boot_that_never_connected_are_marked)
{
    (void)d;
    set_clock(-HOUR_MS);
    int first = put_each(WAYS);

    reboot(-HOUR_MS);
    start_relay();
    live_ms(1000);
    assert_rows(first, "unsynced", HOUR_MS);
}

CASE(test_clock_that_is_nearly_right_keeps_its_time_without_a_mark)
{
    (void)d;
    set_clock(-4800);
    start_relay();
    int first = put_each(WAYS);

    live_ms(1000);
    assert_rows(first, "", 4800);
    assert_int_equal(world.rows[first].error_ms, 4800);
}

CASE(test_slow_answers_give_a_marked_time_and_three_more_questions)
{
    (void)d;
    world.up_ms = world.down_ms = 3000;
    start_relay();
    int first = put_each(WAYS);

    live_ms(100000);
    assert_rows(first, "unsynced", 3000 + TICK_MS);
    assert_in_range(world.time_questions, 2, 4);
}

CASE(test_ntp_before_sending_corrects_every_way)
{
    (void)d;
    set_clock(-3 * HOUR_MS);
    start_offline();
    int first = put_each(WAYS);

    live_ms(5000);
    synchronize();
    mend_link();
    live_ms(1000);
    assert_rows(first, "unsynced", 0);
}

CASE(test_ntp_that_confirms_the_clock_adds_no_mark_to_node_or_sql)
{
    (void)d;
    set_clock(0);
    start_offline();
    (void)put_as(BY_NODE, "t", 0);
    (void)put_as(BY_SQL, "t", 0);
    live_ms(5000);
    synchronize();
    mend_link();
    live_ms(1000);
    assert_rows(0, "", 0);
}

/* The time since boot then stands still in a suspend. */
CASE(test_stored_start_does_not_apply_after_ntp)
{
    (void)d;
    start_relay();
    live_ms(1000);
    synchronize();
    break_link();
    live_ms(1000);
    world.true_start_ms += HOUR_MS;
    synchronize();
    int first = put_each(WAYS);

    reboot(0);
    synchronize();
    start_relay();
    live_ms(1000);
    assert_rows(first, "", 0);
}

CASE(test_synchronized_gateway_is_believed_and_stores_nothing)
{
    synchronize();
    world.true_start_ms += HOUR_MS; /* only the server's clock is wrong */
    start_relay();
    const struct dated *row = put_as(BY_SQL, "t", 0);

    live_ms(60000);
    assert_string_equal(row->quality, "");
    assert_int_equal(row->error_ms, HOUR_MS);
    assert_int_equal(world.time_questions, 0);
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM outbox_boot"), 0);
}

CASE(test_starts_of_32_boots_are_kept)
{
    for (int i = 0; i < 34; i++) {
        reboot(IN_1970);
        start_relay();
        live_ms(200);
    }
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM outbox_boot"), 32);
    assert_in_range(sql_get(d->t.app, "SELECT max(start_ms) FROM outbox_boot"),
        world.true_start_ms - TICK_MS, world.true_start_ms + TICK_MS);
}

/* ---- BusyBox ---- */

CASE(test_presumed_clock_neither_waits_nor_marks_without_an_answer)
{
    (void)d;
    presume(0);
    world.is_back_end_away = 1;
    start_relay();
    int first = put_each(WAYS);

    live_ms(TICK_MS);
    assert_rows(first, "", 0);
    assert_int_equal(world.time_questions, 1);
}

CASE(test_answer_overrules_a_presumed_clock)
{
    (void)d;
    presume(-120000);
    start_relay();
    int late = send_dated(-6000);

    live_ms(1000);
    int first = put_each(WAYS);

    live_ms(40000);
    assert_rows(first, "server", TICK_MS);
    assert_int_equal(world.commands[late].ran_ms, 0);
}

CASE(test_old_answer_does_not_mark_a_presumed_clock_that_it_fits)
{
    (void)d;
    presume(0);
    start_relay();
    live_ms(1000);
    break_link();
    world.d->sim.mono_us += 24 * HOUR_MS * 1000;
    int first = put_each(WAYS);

    mend_link();
    live_ms(1000);
    assert_rows(first, "", 0);
}

/* ---- the waits of messages ---- */

CASE(test_absent_back_end_causes_three_short_waits)
{
    (void)d;
    start_offline();
    world.is_back_end_away = 1;
    for (int waits = 1; waits < 5; waits++) {
        const struct dated *raw = put_as(BY_C, "raw", 0);
        const struct dated *reading = put_as(BY_C, "t", 0);
        const struct dated *alarm = put_as(BY_C, "t", 2);

        mend_link();
        int64_t up_ms = true_ms() - 10;

        live_ms(11000);
        assert_in_range(raw->sent_ms - up_ms, 0, 10);
        assert_in_range(alarm->sent_ms - up_ms, waits < 3 ? 1500 : 0,
            waits < 3 ? 2000 : 10);
        assert_in_range(reading->sent_ms - up_ms, waits < 3 ? 9500 : 0,
            waits < 3 ? 10000 : 10);
        assert_string_equal(alarm->quality, "unset");
        break_link();
    }
}

/* Runs a program that puts a reading, drains and exits.  Returns the reading's delay. */
static int64_t run_briefly(uint32_t drain_ms)
{
    const struct dated *reading = put_as(BY_C, "t", 0);

    start_relay();
    assert_int_equal(postbag_drain(world.d->p, drain_ms), POSTBAG_EAGAIN);
    stop_relay();
    assert_int_equal(reading->sends, 1);
    return reading->sent_ms - reading->true_ms;
}

CASE(test_short_drain_sends_readings_although_the_back_end_is_away)
{
    (void)d;
    world.is_back_end_away = 1;
    assert_in_range(run_briefly(5000), 1500, 2000);
    assert_in_range(run_briefly(19999), 1500, 2000);
    assert_in_range(run_briefly(20000), 9500, 10000);
}

CASE(test_connect_with_a_sure_time_neither_waits_nor_asks)
{
    (void)d;
    start_relay();
    live_ms(1000);
    break_link();
    int first = put_each(WAYS);

    mend_link();
    step_ms(world.d, 1);
    assert_rows(first, "server", TICK_MS);
    assert_int_equal(world.time_questions, 1);
}

/* Each wake is a start of the relay, and its receipt refreshes the stored start. */
static void wake_hourly(int wakes)
{
    for (int i = 0; i < wakes; i++) {
        int first = put_each(BY_SQL);

        start_relay();
        live_ms(5000);
        assert_rows(first, "server", TICK_MS);
        stop_relay();
        live_ms(HOUR_MS);
    }
}

CASE(test_gateway_without_commands_asks_again_only_after_a_long_sleep)
{
    (void)d;
    world.only_sends = 1;
    wake_hourly(6);
    assert_int_equal(world.time_questions, 1);
    live_ms(3 * HOUR_MS);
    wake_hourly(1);
    assert_int_equal(world.time_questions, 2);
}

CASE(test_presumed_clock_asks_again_only_for_a_command)
{
    (void)d;
    presume(-120000);
    start_relay();
    live_ms(1000);
    stop_relay();
    wake_hourly(2);
    start_relay();
    assert_int_equal(world.time_questions, 1);
    int late = send_dated(-6000);
    int valid = send_dated(6000);

    live_ms(1000);
    assert_true(world.commands[valid].ran_ms != 0);
    live_ms(40000);
    assert_int_equal(world.commands[late].ran_ms, 0);
}

/* ---- the waits of commands ---- */

CASE(test_late_command_expires_after_a_start)
{
    world.down_ms = 1000;
    start_relay();
    int late = send_dated(-2000);
    int valid = send_dated(5000);

    live_ms(2000);
    assert_int_equal(world.commands[late].ran_ms, 0);
    assert_in_range(
        world.commands[valid].ran_ms - world.commands[valid].arrived_ms, 900,
        1200);
    assert_int_equal(
        sql_get(d->t.app,
            "SELECT count(*) FROM inbox WHERE error LIKE 'expired%%'"),
        1);
}

CASE(
    test_answer_that_shares_the_stall_releases_only_a_command_with_time_to_spare)
{
    (void)d;
    world.down_ms = 20000;
    start_relay();
    live_ms(19900);
    world.down_ms = 1000;
    int ample = send_dated(600000);
    int late = send_dated(-10000);

    live_ms(500);
    assert_true(world.commands[ample].ran_ms != 0);
    live_ms(40000);
    assert_int_equal(world.commands[late].ran_ms, 0);
}

CASE(test_command_runs_unchecked_after_30_s)
{
    (void)d;
    world.is_back_end_away = 1;
    start_relay();
    int n = send_dated(600000);

    live_ms(31000);
    assert_in_range(
        world.commands[n].ran_ms - world.commands[n].arrived_ms, 30000, 30200);
}

CASE(test_ntp_or_the_next_relay_ends_the_wait_of_a_command)
{
    (void)d;
    world.is_back_end_away = 1;
    start_relay();
    int first = send_dated(600000);

    live_ms(1000);
    synchronize();
    live_ms(1500);
    assert_true(world.commands[first].ran_ms != 0);
    set_clock(IN_1970);
    int late = send_dated(-2000);
    int valid = send_dated(600000);

    stop_relay();
    world.is_back_end_away = 0;
    start_relay();
    live_ms(1000);
    assert_true(world.commands[valid].ran_ms != 0);
    live_ms(40000);
    assert_int_equal(world.commands[late].ran_ms, 0);
}

CASE(test_command_without_a_key_does_not_overtake_one_that_waits)
{
    (void)d;
    for (int is_away = 0; is_away < 2; is_away++) {
        world.is_back_end_away = is_away;
        world.down_ms = 1000;
        start_relay();
        int on = send_dated(600000);

        live_ms(300);
        int off = send_with("note", 0);
        int keyed = send_with("partitionkey", 0);

        live_ms(TICK_MS);
        assert_true(world.commands[keyed].ran_ms != 0);
        live_ms(is_away ? 29800 : 1000);
        assert_int_equal(world.commands[on].turn, world.run_count - 1);
        assert_int_equal(world.commands[off].turn, world.run_count);
        stop_relay();
    }
}

CASE(test_slow_answer_releases_no_command_behind_one_that_still_waits)
{
    (void)d;
    world.down_ms = 20000;
    start_relay();
    live_ms(19900);
    world.down_ms = 1000;
    int tight = send_dated(-3000);
    int ample = send_dated(600000);

    live_ms(500);
    assert_int_equal(world.commands[ample].ran_ms, 0);
    live_ms(1000);
    assert_int_equal(world.commands[tight].ran_ms, 0);
    assert_true(world.commands[ample].ran_ms != 0);
}

/* Its consumer is away for longer than the wait. */
CASE(test_later_answer_still_expires_a_command_that_has_not_run)
{
    world.is_back_end_away = 1;
    start_relay();
    int n = send_dated(20000);

    step_ms(d, 60000);
    world.is_back_end_away = 0;
    while (world.question_count == 0)
        step_ms(d, TICK_MS);
    live_ms(1000);
    assert_int_equal(world.commands[n].ran_ms, 0);
}

static void add_action(void)
{
    const struct postbag_action action = {
        .struct_size = sizeof(action), .run = note_run};

    assert_ok(postbag_on_action(world.d->p, "0", &action));
}

CASE(test_later_answer_still_expires_a_command_that_waits_for_its_action)
{
    world.is_back_end_away = 1;
    world.set_up_consumers = add_action;
    start_relay();
    int n = send_dated(40000);

    step_ms(d, 31000);
    /* The action cannot begin until the relay has checked the database. */
    sql_run(d->t.app, "UPDATE inbox_action SET checked_version = 1");
    work();
    assert_string_equal(
        sql_text(d->t.app, "SELECT state FROM inbox"), "claimed");
    step_ms(d, 29000);
    world.is_back_end_away = 0;
    while (world.question_count == 0)
        step_ms(d, TICK_MS);
    answer_questions();
    step_ms(d, TICK_MS);
    /* Python and Node read the deadline from this column. */
    assert_true(sql_get(d->t.app, "SELECT ifnull(due_ms, 0) FROM inbox") <=
                uptime_ms());
    live_ms(1000);
    assert_int_equal(world.commands[n].ran_ms, 0);
}

/* Its option makes the relay decode a command again for this consumer. */
static void add_second_consumer(void)
{
    const struct postbag_consumer_options options = {
        .struct_size = sizeof(options), .identity = "id"};

    assert_ok(postbag_on(world.d->p, "second", "cmd/#", note_run, NULL));
    assert_ok(postbag_on_options(world.d->p, "second", &options));
}

static int looks_left;

static int answer_at_a_later_look(void *ctx)
{
    if (--looks_left == 0) {
        answer_questions();
        step_ms(world.d, 1);
    }
    return world_is_unsynced(ctx);
}

CASE(test_answer_while_a_command_is_stored_ends_the_wait_of_each_consumer)
{
    set_clock(-HOUR_MS);
    world.set_up_consumers = add_second_consumer;
    d->sim.port.is_clock_unsynced = answer_at_a_later_look;
    start_relay();
    looks_left = 2;
    (void)send_dated(20000);
    assert_true(looks_left <= 0);
    live_ms(1000);
    assert_int_equal(world.run_count, 2);
}

int main(void)
{
    return run_cases();
}
