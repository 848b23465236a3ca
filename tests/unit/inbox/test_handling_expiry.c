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

/*
 * The wall clock is unset after the reboot, so the time since boot is taken as the
 * commands' age. After 10 s, command "1" has expired, but "2" has not.
 */
CASE(test_uptime_decides_expiry_if_the_clock_is_unset_after_a_reboot)
{
    deliver_for(w, "1", 10);
    deliver_for(w, "2", 20);
    w->wall_ms = 60000;
    reboot(w);
    w->mono_us = 10000000;
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(script.ran, 0);
    assert_int_equal(world_run_one(w), 1);
    assert_string_equal(script.ids, "2 ");
}

int main(void)
{
    return run_cases();
}
