/* SPDX-License-Identifier: MIT */
/* Random reboots, steps of the clock, stalls and absences of the back end give no message a
 * wrong time without a mark, let no command run late beyond the manual's limits, and expire
 * no valid command while the back end answers. */
#include "seed.h"
#include "time_world.h"

enum { EPISODES = 6, EVENTS = 250, TOLERANCE_MS = 5000, WAIT_MS = 30000 };

static uint64_t dice;
static struct {
    enum way way;
    uint8_t boot;
    int is_unseen; /* no relay has run under the clock of its put */
} origins[MOST_ROWS];
static int by_server, marked, exempt, on_time, expired;

static int64_t roll(int64_t sides)
{
    dice = dice * UINT64_C(6364136223846793005) + 1442695040888963407;
    return (int64_t)(dice >> 33) % sides;
}

static int64_t random_error_ms(void)
{
    const int64_t errors[] = {IN_1970, -3 * HOUR_MS, 2 * HOUR_MS, 0,
        roll(24000) - 12000, roll(240000) - 120000};

    return errors[roll(6)];
}

/* Node and plain SQL cannot mark a row.  A relay with a synchronized clock therefore believes
 * one whose clock no relay has seen, unless Node has put it in this boot. */
static int is_within_the_limit(const struct dated *row)
{
    ptrdiff_t n = row - world.rows;

    return origins[n].is_unseen && !world.is_unsynced &&
           (origins[n].way == BY_SQL ||
               (origins[n].way == BY_NODE &&
                   origins[n].boot != world.d->sim.boot));
}

static void check_send(const struct dated *row)
{
    if (strncmp(row->quality, "uns", 3) == 0)
        marked++;
    else if (row->error_ms <= TOLERANCE_MS)
        by_server += strcmp(row->quality, "server") == 0;
    else if (row->quality[0] == '\0' && is_within_the_limit(row))
        exempt++;
    else
        fail_msg("row %d of way %d is %lld ms wrong, with the mark \"%s\"",
            (int)(row - world.rows), origins[row - world.rows].way,
            (long long)row->error_ms, row->quality);
}

static void put_random(void)
{
    int n = world.row_count;

    origins[n].way = (enum way)roll(WAYS);
    origins[n].boot = world.d->sim.boot;
    origins[n].is_unseen = 0;
    (void)put_as(origins[n].way, "t", roll(4) == 0);
}

static void restart(int is_reboot)
{
    int first = world.row_count;

    live_ms(TICK_MS);
    if (is_reboot)
        reboot(random_error_ms());
    else
        stop_relay();
    for (int64_t i = roll(3); i > 0; i--) {
        put_random();
        live_ms(roll(5000));
    }
    int64_t change = roll(8);

    if (change == 0)
        synchronize();
    else if (change == 1)
        set_clock(random_error_ms());
    for (int n = first; n < world.row_count; n++)
        origins[n].is_unseen = change <= 1;
    start_relay();
}

/* Earlier commands may hold this one up until their own waits end. */
static void expect_valid_command_to_run(void)
{
    world.up_ms = world.down_ms = roll(700);
    world.is_back_end_away = 0;
    mend_link();
    int n = send_dated(WAIT_MS + 2000);

    work();
    while (
        world.commands[n].ran_ms == 0 && true_ms() < world.commands[n].end_ms)
        live_ms(1000);
    if (world.commands[n].ran_ms == 0)
        fail_msg("command %d has expired under a clock that is %lld ms ahead",
            n, (long long)(world_wall_ms(NULL) - true_ms()));
}

static void change_network(void)
{
    static const int64_t delays[] = {0, 0, 50, 700, 2400, 4000, 12000, 40000};

    world.up_ms = delays[roll(roll(2) ? 3 : 8)];
    world.down_ms = delays[roll(roll(2) ? 3 : 8)];
    world.is_back_end_away = roll(5) == 0;
    if (roll(3) == 0)
        break_link();
    else
        mend_link();
}

static void cause_event(void)
{
    int64_t n = roll(100);

    if (n < 40) {
        put_random();
    } else if (n < 55) {
        (void)send_dated(roll(80000) - 40000);
        work();
    } else if (n < 75) {
        change_network();
    } else if (n < 83) {
        set_clock(random_error_ms());
        live_ms(1100);
    } else if (n < 86) {
        synchronize();
    } else if (n < 96) {
        restart(n < 93);
    } else if (n < 97) {
        break_link();
        world.d->sim.mono_us += 5 * HOUR_MS * 1000;
    } else if (n < 99) {
        expect_valid_command_to_run();
    }
    live_ms(roll(3) == 0 ? roll(8000) : roll(300));
}

/* A sure estimate leaves its slack, and a second of rounding. */
static void check_commands(const uint8_t *ran_in)
{
    for (int i = 0; i < world.command_count; i++) {
        int64_t ran_ms = world.commands[i].ran_ms;

        expired += ran_ms == 0;
        if (ran_ms == 0 || ran_in[i] != world.commands[i].boot ||
            ran_ms - world.commands[i].arrived_ms >= WAIT_MS)
            continue;
        if (ran_ms > world.commands[i].end_ms + TOLERANCE_MS + 1000)
            fail_msg("command %d ran %lld ms late", i,
                (long long)(ran_ms - world.commands[i].end_ms));
        on_time++;
    }
}

static void run_episode(void)
{
    uint8_t ran_in[MOST_ROWS] = {0};
    void *state = NULL;

    assert_int_equal(set_up_world(&state), 0);
    world.check = check_send;
    start_relay();
    for (int i = 0; i < EVENTS; i++) {
        cause_event();
        for (int n = 0; n < world.command_count; n++)
            if (ran_in[n] == 0 && world.commands[n].ran_ms != 0)
                ran_in[n] = world.d->sim.boot;
    }
    check_commands(ran_in);
    mend_link();
    live_ms(11000);
    for (int i = 0; i < world.row_count; i++)
        assert_true(world.rows[i].sends > 0);
    assert_int_equal(tear_down(&state), 0);
}

PLAIN_CASE(test_no_time_is_wrong_without_a_mark_and_no_command_runs_late)
{
    dice = test_seed();
    for (int i = 0; i < EPISODES; i++)
        run_episode();
    print_message("messages: %d by the server, %d marked, %d within a limit;"
                  " commands: %d on time, %d expired\n",
        by_server, marked, exempt, on_time, expired);
    assert_true(by_server > 50 && marked > 10 && on_time > 10 && expired > 10);
}

int main(void)
{
    return run_cases();
}
