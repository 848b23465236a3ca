/* SPDX-License-Identifier: MIT */
/* Tests how long an engine waits for the application's transaction.  A mock VFS
 * advances the simulated clock instead of sleeping. */
#include "command_fixture.h"

#define CASE(name) \
    CASE_OF(set_up_sleeps, tear_down_sleeps, struct engine_fixture *d, name)

static sqlite3_vfs sleeper;
static struct sim_port *sim;

/* Each sleep takes 10 ms, as on a kernel without high-resolution timers. */
static int sleep_coarsely(sqlite3_vfs *vfs, int us)
{
    (void)vfs;
    sim_pass_ms(sim, 10);
    return us;
}

static int set_up_sleeps(void **state)
{
    (void)set_up(state);
    struct engine_fixture *d = *state;

    d->c.single_connection = 1;
    sim = &d->sim;
    sleeper = *sqlite3_vfs_find(NULL);
    sleeper.zName = "sleeper";
    sleeper.xSleep = sleep_coarsely;
    return sqlite3_vfs_register(&sleeper, 1);
}

static int tear_down_sleeps(void **state)
{
    (void)tear_down(state);
    return sqlite3_vfs_unregister(&sleeper);
}

static int64_t command_wait_ms(struct engine_fixture *d)
{
    open_with_commands(d);
    step_ms(d, 2000);
    sql_run(d->t.app, "BEGIN IMMEDIATE");
    int64_t begun_us = sim->mono_us;
    assert_int_equal(deliver_as(d, "cmd/a", "1"), POSTBAG_EBUSY);
    sql_run(d->t.app, "COMMIT");
    return (sim->mono_us - begun_us) / 1000;
}

CASE(test_command_holds_up_a_main_loop_only_briefly)
{
    assert_int_equal(command_wait_ms(d), 100);
}

CASE(test_inbox_accept_ms_applies_to_a_main_loop_if_it_is_set)
{
    d->c.inbox_accept_ms = 5000;
    assert_int_equal(command_wait_ms(d), 5000);
}

CASE(test_short_wait_ends_by_the_clock_too)
{
    d->c.inbox_accept_ms = 20;
    assert_int_equal(command_wait_ms(d), 20);
}

CASE(test_stop_does_not_wait_for_the_same_lock_twice)
{
    d->c.ack_delay_ms = 60000;
    open_engine(d);
    put(d);
    step_ms(d, 2000);
    sql_run(d->t.app, "BEGIN IMMEDIATE");
    int64_t begun_us = sim->mono_us;
    assert_int_equal(postbag_stop(d->p, 5000), POSTBAG_EAGAIN);
    sql_run(d->t.app, "COMMIT");
    assert_in_range((sim->mono_us - begun_us) / 1000, 5000, 6500);
}

int main(void)
{
    return run_cases();
}
