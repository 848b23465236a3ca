/* SPDX-License-Identifier: MIT */
/* A command that expires while it waits becomes dead, and no handler runs. */
#include "inbox_script.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct inbox_world *w, name)

static void deliver_for(struct inbox_world *w, const char *id, uint32_t s)
{
    const struct postbag_property p = {"id", id};
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = "go",
        .payload_len = 2,
        .properties = &p,
        .property_count = 1,
        .expiry_s = s};

    assert_int_equal(
        postbag__receiver_accept(w->receiver, w->generation, &f), POSTBAG_OK);
}

static void reboot(struct inbox_world *w)
{
    w->boot++;
    w->mono_us = 1000000;
    world_restart(w);
}

CASE(test_command_that_has_not_expired_is_handled)
{
    deliver_for(w, "1", 10);
    world_pass_ms(w, 9999);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 1);
    deliver_for(w, "2", 0);
    world_pass_ms(w, INT64_C(100000000000));
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 2);
}

CASE(test_expired_command_becomes_dead_without_running_the_handler)
{
    deliver_for(w, "1", 10);
    deliver_for(w, "2", 20);
    world_pass_ms(w, 10000);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.ran, 0);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT count(*) FROM inbox WHERE state = 'dead'"
                           " AND error LIKE 'expired%' AND attempts = 0"
                           " AND payload NOT NULL AND processed_ms NOT NULL"),
        1);
    assert_int_equal(world_run_one(w), 1);
    assert_string_equal(script.ids, "2 ");
}

CASE(test_command_that_expires_before_its_retry_becomes_dead)
{
    script.outcome = POSTBAG_RETRY;
    deliver_for(w, "1", 1);
    assert_int_equal(world_run_one(w), 1);
    world_pass_ms(w, WORLD_RETRY_BASE_MS);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.ran, 1);
    assert_int_equal(in_state(w, "dead"), 1);
}

/* Fails a command with a delay of at least 2 s, and then lets wait_ms pass. */
static void fail_long(struct inbox_world *w, int64_t wait_ms)
{
    script.outcome = POSTBAG_RETRY;
    w->consumers.list[0].max_attempts = 99;
    temp_db_run(&w->t, "UPDATE inbox SET attempts = 5");
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.ran, 1);
    world_pass_ms(w, wait_ms);
}

/* The command would otherwise hold up its key although the sender has given it up. */
CASE(test_retry_waits_no_longer_than_the_deadline)
{
    deliver_for(w, "1", 10);
    world_pass_ms(w, 8500);
    fail_long(w, 1499);
    assert_int_equal(world_run_one(w), 0);
    world_pass_ms(w, 1);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.ran, 1);
    assert_int_equal(in_state(w, "dead"), 1);
}

CASE(test_jump_of_the_wall_clock_does_not_expire_a_command)
{
    w->wall_ms = 60000; /* the wall clock is not set, so it says 1970 */
    deliver_for(w, "1", 10);
    w->wall_ms = INT64_C(1800000000000);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(effects(w), 1);
}

CASE(test_command_expires_by_the_wall_clock_across_a_reboot)
{
    deliver_for(w, "1", 3600);
    w->wall_ms += 3600000;
    reboot(w);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "dead"), 1);
    assert_int_equal(script.ran, 0);
}

/* The command expires at 1800000060000 by the wall clock. */
static void set_expiry_time(struct inbox_world *w)
{
    temp_db_run(&w->t, "UPDATE inbox SET headers = json_object('expirytime',"
                       " '2027-01-15T08:01:00Z') WHERE state = 'due'");
}

/* Each command arrives 100 s after a boot.  The times of day count from an hour
 * before its expirytime. */
CASE(test_deadline_ends_with_a_reboot_if_the_clock_cannot_tell_the_age)
{
    enum { UNSET = -1, TTL = 1, TIME = 2 };
    static const struct {
        int arrival_s, now_s, uptime_s;
        int forms, runs;
    } cases[] = {
        {0, 30, 10, TTL | TIME, 1}, /* a quick reboot with a right clock */
        {0, UNSET, 10, TTL, 0}, {0, UNSET, 10, TIME, 0}, {0, UNSET, 10, 0, 1},
        {UNSET, UNSET, 200, TTL, 0}, {UNSET, 30, 10, TTL, 0},
        {UNSET, 30, 10, TTL | TIME, 1},
        {0, -20, 10, TTL, 0}, /* the clock was saved before the arrival */
        {0, 5, 10, TIME, 0}, {0, 180, 200, TTL, 0},
        {0, 100, 200, TTL | TIME, 1}, /* only a container has restarted */
    };
    const int64_t zero_ms = INT64_C(1800000060000) - 3600000;

    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        int64_t before = effects(w);

        w->mono_us = 100000000;
        w->wall_ms = cases[i].arrival_s == UNSET ? 100000 : zero_ms;
        deliver_for(w, (char[]){(char)('a' + i), '\0'},
            cases[i].forms & TTL ? 3600 : 0);
        if (cases[i].forms & TIME)
            set_expiry_time(w);
        reboot(w);
        w->mono_us = cases[i].uptime_s * INT64_C(1000000);
        w->wall_ms = cases[i].now_s == UNSET
                         ? w->mono_us / 1000
                         : zero_ms + cases[i].now_s * INT64_C(1000);
        assert_int_equal(world_run_one(w), 1);
        if (effects(w) - before != cases[i].runs)
            fail_msg("case %zu", i);
    }
}

/* ---- the time that a command has left ----------------------------------- */

static uint64_t left_ms, slow_left_ms;

static enum postbag_outcome note_time_left(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)w;
    left_ms = cmd->expires_in_ms;
    return script.outcome;
}

static enum postbag_outcome take_four_seconds(
    void *ctx, const struct postbag_command *cmd)
{
    slow_left_ms = cmd->expires_in_ms;
    world_pass_ms(ctx, 4000);
    return POSTBAG_DONE;
}

static uint64_t time_left(struct inbox_world *w)
{
    w->consumers.list[0].handler = note_time_left;
    left_ms = UINT64_MAX;
    assert_int_equal(world_run_one(w), 1);
    return left_ms;
}

CASE(test_command_without_expiry_has_0_left)
{
    deliver_for(w, "1", 0);
    assert_int_equal(time_left(w), 0);
}

CASE(test_time_left_shrinks_with_each_retry_whatever_the_wall_clock_does)
{
    script.outcome = POSTBAG_RETRY;
    deliver_for(w, "1", 100);
    assert_int_equal(time_left(w), 100000);
    world_pass_ms(w, 99999);
    w->wall_ms -= 3600000;
    assert_int_equal(time_left(w), 1);
}

CASE(test_time_left_after_a_reboot_follows_the_wall_clock)
{
    script.outcome = POSTBAG_RETRY;
    deliver_for(w, "1", 100);
    w->wall_ms += 30000;
    reboot(w);
    assert_int_equal(time_left(w), 70000);
}

CASE(test_time_left_is_that_of_the_earlier_of_both_expiries)
{
    static const uint32_t seconds[][2] = {{0, 60}, {100, 60}, {10, 10}};

    w->wall_ms = INT64_C(1800000000000);
    for (size_t i = 0; i < sizeof(seconds) / sizeof(seconds[0]); i++) {
        deliver_for(w, (char[]){(char)('1' + i), '\0'}, seconds[i][0]);
        set_expiry_time(w);
        assert_int_equal(time_left(w), seconds[i][1] * 1000);
    }
}

CASE(test_expirytime_is_far_off_while_the_clock_is_unset)
{
    w->wall_ms = 60000;
    deliver_for(w, "1", 0);
    set_expiry_time(w);
    assert_int_equal(time_left(w), INT64_C(1800000060000));
}

CASE(test_handler_has_less_time_left_than_its_slow_part_but_never_0)
{
    w->consumers.list[0].slow = take_four_seconds;
    w->consumers.list[0].ctx = w;
    deliver_for(w, "1", 10);
    assert_int_equal(time_left(w), 6000);
    assert_int_equal(slow_left_ms, 10000);
    deliver_for(w, "2", 4);
    assert_int_equal(time_left(w), 1);
    deliver_for(w, "3", 1);
    assert_int_equal(time_left(w), 1);
}

int main(void)
{
    return run_cases();
}
