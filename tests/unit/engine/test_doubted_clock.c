/* SPDX-License-Identifier: MIT */
/* A fast clock expires no valid command, and rows from Node or plain SQL get their true time
 * or a mark after restarts and reboots. */
#include "time_world.h"

#define CASE(name) \
    CASE_OF(set_up_world, tear_down, struct engine_fixture *d, name)

/* ---- commands under a fast clock ---- */

static int has_run(int command)
{
    return world.commands[command].ran_ms != 0;
}

static void start_with_the_time(int64_t error_ms)
{
    set_clock(error_ms);
    start_relay();
    live_ms(1000);
}

static int64_t count_with_expirytime(void)
{
    return sql_get(world.d->t.app,
        "SELECT count(*) FROM inbox WHERE headers ->> 'expirytime' NOT NULL");
}

CASE(test_fast_clock_expires_only_the_stalled_command)
{
    static const int64_t errors_ms[] = {3000, 60000, 2 * HOUR_MS};

    (void)d;
    for (int i = 0; i < 3; i++) {
        start_with_the_time(errors_ms[i]);
        int valid = send_dated(2000);
        int stalled = send_dated(-2000);

        live_ms(TICK_MS);
        assert_true(has_run(valid));
        assert_false(has_run(stalled));
        stop_relay();
    }
}

CASE(test_command_under_a_fast_clock_expires_in_the_inbox)
{
    start_with_the_time(2 * HOUR_MS);
    int n = send_dated(10000);

    step_ms(d, 12000);
    live_ms(TICK_MS);
    assert_false(has_run(n));
}

/* By the fast clock's time of arrival, only a minute would have passed. */
CASE(test_command_under_a_fast_clock_expires_while_the_power_is_off)
{
    (void)d;
    start_with_the_time(HOUR_MS / 3 - 60000);
    int late = send_dated(HOUR_MS / 6);
    int valid = send_dated(HOUR_MS);

    reboot(0);
    synchronize();
    start_relay();
    live_ms(1000);
    assert_false(has_run(late));
    assert_true(has_run(valid));
}

CASE(test_command_before_the_first_answer_outlives_a_fast_clock)
{
    (void)d;
    set_clock(60000);
    world.down_ms = 1000;
    start_relay();
    int valid = send_dated(30000);
    int stalled = send_dated(-2000);

    live_ms(2000);
    assert_true(has_run(valid));
    assert_false(has_run(stalled));
}

CASE(test_command_that_has_waited_for_the_time_expires_while_the_power_is_off)
{
    set_clock(HOUR_MS / 3 - 60000);
    start_relay();
    int late = send_dated(HOUR_MS / 6);
    int valid = send_dated(HOUR_MS);

    answer_questions();
    step_ms(d, TICK_MS);
    assert_int_equal(count_with_expirytime(), 0);
    reboot(0);
    synchronize();
    start_relay();
    live_ms(1000);
    assert_false(has_run(late));
    assert_true(has_run(valid));
}

CASE(test_command_after_a_long_outage_outlives_a_fast_clock)
{
    start_with_the_time(2 * HOUR_MS);
    break_link();
    d->sim.mono_us += 24 * HOUR_MS * 1000;
    mend_link();
    int n = send_dated(600000);

    work();
    live_ms(2000);
    assert_true(has_run(n));
}

CASE(test_clock_decides_if_no_answer_comes)
{
    set_clock(0);
    world.is_back_end_away = 1;
    start_relay();
    int n = send_dated(-2000);

    live_ms(31000);
    assert_false(has_run(n));
    assert_string_equal(sql_text(d->t.app, "SELECT state FROM inbox"), "dead");
}

/* Its option makes the relay decode a command again for this consumer. */
static void add_second_consumer(void)
{
    const struct postbag_consumer_options options = {
        .struct_size = sizeof(options), .identity = "id"};

    assert_ok(postbag_on(world.d->p, "second", "cmd/#", note_run, NULL));
    assert_ok(postbag_on_options(world.d->p, "second", &options));
}

CASE(test_each_consumer_gets_the_lifetime_under_a_fast_clock)
{
    world.set_up_consumers = add_second_consumer;
    start_with_the_time(60000);
    (void)send_dated(10000);
    live_ms(TICK_MS);
    assert_int_equal(world.run_count, 2);
    (void)send_dated(10000);
    step_ms(d, 12000);
    live_ms(TICK_MS);
    assert_int_equal(world.run_count, 2);
}

CASE(test_right_or_synchronized_clock_keeps_the_header)
{
    (void)d;
    start_with_the_time(0);
    (void)send_dated(600000);
    world.own_start_ms += 60000;
    world.is_unsynced = 0;
    (void)send_dated(600000);
    assert_int_equal(count_with_expirytime(), 2);
}

/* ---- rows from Node and plain SQL ---- */

static void put_unchecked(void)
{
    (void)put_as(BY_NODE, "t", 0);
    (void)put_as(BY_SQL, "t", 0);
    live_ms(2000);
}

/* The link breaks while the backlog still waits for the time. */
static void start_cut_off(void)
{
    world.is_back_end_away = 1;
    start_relay();
    break_link();
    world.is_back_end_away = 0;
    live_ms(1000);
}

static void send_after_a_boot_with_ntp(void)
{
    reboot(0);
    synchronize();
    start_relay();
    live_ms(2000);
}

static void assert_rows(int first, int end, const char *quality)
{
    assert_true(first < end && end <= world.row_count);
    for (int i = first; i < end; i++) {
        assert_true(world.rows[i].sends > 0);
        assert_string_equal(world.rows[i].quality, quality);
        if (strcmp(quality, "unsynced") != 0)
            assert_in_range(world.rows[i].error_ms, 0, TICK_MS);
    }
}

static int64_t count_doubts(void)
{
    if (!sql_get(world.d->t.app,
            "SELECT count(*) FROM pragma_table_list('outbox_doubt')"))
        return 0;
    return sql_get(world.d->t.app, "SELECT count(*) FROM outbox_doubt");
}

CASE(test_rows_of_a_doubted_boot_are_marked_after_a_reboot)
{
    (void)d;
    set_clock(-3 * HOUR_MS);
    put_unchecked();
    start_cut_off();
    put_unchecked();
    send_after_a_boot_with_ntp();
    assert_rows(0, 4, "unsynced");
    put_unchecked();
    assert_rows(4, 6, "");
    stop_relay();
    put_unchecked();
    send_after_a_boot_with_ntp();
    assert_rows(6, 8, "");
}

CASE(test_only_the_rows_of_the_doubted_boots_are_marked)
{
    (void)d;
    for (int i = 0; i < 3; i++) {
        set_clock(-3 * HOUR_MS);
        start_cut_off();
        put_unchecked();
        synchronize();
        live_ms(2000);
        put_unchecked();
        reboot(0);
    }
    send_after_a_boot_with_ntp();
    for (int i = 0; i < 12; i += 4) {
        assert_rows(i, i + 2, "unsynced");
        assert_rows(i + 2, i + 4, "");
    }
}

CASE(test_any_number_of_doubted_boots_is_marked_in_a_small_table)
{
    (void)d;
    for (int i = 0; i < 40; i++) {
        reboot(-3 * HOUR_MS);
        start_cut_off();
        put_unchecked();
        synchronize();
        live_ms(1100);
        (void)put_as(BY_C, "t", 0);
    }
    send_after_a_boot_with_ntp();
    for (int i = 0; i < world.row_count; i += 3)
        assert_rows(i, i + 2, "unsynced");
    assert_in_range(count_doubts(), 1, 24);
}

CASE(test_rows_keep_their_true_time_through_restarts_and_steps)
{
    (void)d;
    set_clock(-3 * HOUR_MS);
    for (int i = 0; i < 3; i++) {
        start_cut_off();
        put_unchecked();
        set_clock((i + 1) * HOUR_MS);
        live_ms(2000);
        put_unchecked();
        stop_relay();
        put_unchecked();
    }
    start_relay();
    live_ms(2000);
    assert_rows(0, world.row_count, "server");
}

CASE(test_rows_between_two_runs_of_the_relay_get_the_true_time)
{
    (void)d;
    start_with_the_time(-3 * HOUR_MS);
    stop_relay();
    put_unchecked();
    start_relay();
    live_ms(2000);
    assert_rows(0, 2, "server");
}

CASE(test_only_rows_from_before_ntp_are_marked_between_two_runs_of_the_relay)
{
    (void)d;
    for (int sign = -1; sign <= 1; sign += 2) {
        int first = world.row_count;

        reboot(0);
        start_with_the_time(sign * 3 * HOUR_MS);
        stop_relay();
        put_unchecked();
        synchronize();
        put_unchecked();
        start_relay();
        live_ms(2000);
        assert_rows(first, first + 2, "unsynced");
        assert_rows(first + 2, first + 4, "");
    }
}

/* The row's time fits the first clock too. */
CASE(test_step_between_two_runs_of_the_relay_gives_no_wrong_time)
{
    (void)d;
    start_with_the_time(-3 * HOUR_MS);
    stop_relay();
    live_ms(600000);
    set_clock(-3 * HOUR_MS - 60000);
    (void)put_as(BY_SQL, "t", 0);
    set_clock(HOUR_MS);
    start_relay();
    live_ms(2000);
    assert_rows(0, 1, "unsynced");
}

/* Each boot begins with the same saved time.  No relay of this release runs in the second,
 * as after a fallback. */
CASE(test_row_of_an_unwatched_boot_is_not_dated_by_another_boot)
{
    (void)d;
    start_with_the_time(-3 * HOUR_MS);
    int64_t saved_ms = world.own_start_ms;

    for (int i = 0; i < 2; i++) {
        reboot(0);
        world.own_start_ms = saved_ms;
        if (i == 0)
            (void)put_as(BY_SQL, "t", 0);
    }
    start_relay();
    live_ms(2000);
    assert_rows(0, 1, "unsynced");
}

CASE(test_node_row_from_before_ntp_and_the_relay_is_marked)
{
    (void)d;
    set_clock(-3 * HOUR_MS);
    (void)put_as(BY_NODE, "t", 0);
    synchronize();
    put_unchecked();
    start_relay();
    live_ms(1000);
    assert_rows(0, 1, "unsynced");
    assert_rows(1, 3, "");
}

static void presume(int64_t error_ms)
{
    set_clock(error_ms);
    world.is_unsynced = 0;
    world.is_presumed = 1;
}

CASE(test_presumed_clock_leaves_a_doubt_only_if_the_server_disproves_it)
{
    (void)d;
    for (int is_wrong = 0; is_wrong < 2; is_wrong++) {
        reboot(0);
        presume(is_wrong * HOUR_MS);
        start_relay();
        live_ms(1000);
        break_link();
        (void)put_as(BY_SQL, "t", 0);
        live_ms(2000);
        assert_int_equal(count_doubts(), is_wrong);
        send_after_a_boot_with_ntp();
        assert_rows(is_wrong, is_wrong + 1, is_wrong ? "unsynced" : "");
    }
}

/* NTP arrives after the relay's start, and C can mark its own rows. */
CASE(test_gateway_with_ntp_stores_no_doubt)
{
    (void)d;
    for (int i = 0; i < 2; i++) {
        reboot(-60000);
        (void)put_as(BY_C, "t", 0);
        start_cut_off();
        (void)put_as(BY_C, "t", 0);
        live_ms(2000);
        synchronize();
        live_ms(2000);
        put_unchecked();
    }
    assert_int_equal(count_doubts(), 0);
    send_after_a_boot_with_ntp();
    assert_rows(2, 4, "");
    assert_rows(6, 8, "");
}

static void count_writes(void)
{
    sql_run(world.d->t.app,
        "CREATE TABLE writes(x); CREATE TRIGGER note AFTER INSERT"
        " ON outbox_doubt BEGIN INSERT INTO writes VALUES (1); END");
}

/* The relay sees such a row only together with the change, so it is in two spans. */
CASE(test_row_beside_a_change_of_the_clock_causes_no_endless_writes)
{
    set_clock(-3 * HOUR_MS);
    start_cut_off();
    put_unchecked();
    count_writes();
    for (int i = 0; i < 3; i++) {
        if (i < 2)
            set_clock(i * HOUR_MS);
        else
            synchronize();
        put_unchecked();
        sql_run(d->t.app, "DELETE FROM writes");
        put_unchecked();
        stop_relay();
        start_cut_off();
        assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM writes"), 0);
    }
}

CASE(test_more_rows_restarts_and_small_steps_write_no_further_doubt)
{
    set_clock(-3 * HOUR_MS);
    start_cut_off();
    put_unchecked();
    count_writes();
    for (int i = 0; i < 20; i++) {
        set_clock(-3 * HOUR_MS + i % 2 * 700);
        live_ms(1100);
        put_unchecked();
        if (i % 5 == 0) {
            stop_relay();
            start_cut_off();
        }
    }
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM writes"), 0);
}

/* Lets a job set the clock at each interval for a day, before a put by plain SQL.  Returns
 * how often the relay has stored its doubts.  The crystal loses 4 s in that time. */
static int64_t count_daily_writes(int64_t interval_ms, int64_t resolution_ms)
{
    int64_t jobs = 24 * HOUR_MS / interval_ms;

    set_clock(0);
    start_cut_off();
    put_unchecked();
    sql_run(world.d->t.app,
        "CREATE TABLE writes(x); CREATE TRIGGER note AFTER INSERT"
        " ON outbox_doubt WHEN NEW.n = 0 BEGIN INSERT INTO writes VALUES (1); "
        "END");
    for (int64_t i = 1; i <= jobs; i++) {
        world.d->sim.mono_us += interval_ms * 1000;
        world.true_start_ms = FIRST_BOOT_MS + 4000 * i / jobs;
        set_clock(-(i * 617 % resolution_ms));
        live_ms(1100);
        (void)put_as(BY_SQL, "t", 0);
        live_ms(1100);
    }
    return sql_get(world.d->t.app, "SELECT count(*) FROM writes");
}

CASE(test_hourly_ntpdate_costs_a_write_only_for_each_second_of_drift)
{
    (void)d;
    assert_in_range(count_daily_writes(HOUR_MS, 1), 1, 4);
}

CASE(test_modem_time_in_whole_seconds_costs_no_more_writes)
{
    (void)d;
    assert_in_range(count_daily_writes(HOUR_MS / 12, 1000), 1, 4);
}

int main(void)
{
    return run_cases();
}
