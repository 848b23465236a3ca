/* SPDX-License-Identifier: MIT */
/* ctest: quick gate asan */
/* Tests which lane sends next, and that every waiting lane gets its share. */
#include "sender/lane_scheduler.h"
#include "unit.h"

enum { BULK = 1, LOW = 2, MIDDLE = 4, HIGH = 8, ALL = 15 };

/*
 * Lets the scheduler pick one of the `waiting` lanes, `sends` times. Counts in
 * `out` how often each lane was picked.
 */
static void send(
    struct lane_scheduler *c, unsigned waiting, int sends, int out[4])
{
    memset(out, 0, 4 * sizeof(*out));
    for (int i = 0; i < sends; i++) {
        int lane = postbag__lane_scheduler_pick(c, waiting);

        out[lane]++;
        postbag__lane_scheduler_note_sent(c, lane, waiting);
    }
}

PLAIN_CASE(test_highest_lane_goes_first)
{
    struct lane_scheduler c = {.share = 8};

    assert_int_equal(postbag__lane_scheduler_pick(&c, ALL), 3);
    assert_int_equal(postbag__lane_scheduler_pick(&c, BULK | LOW | MIDDLE), 2);
    assert_int_equal(postbag__lane_scheduler_pick(&c, BULK | LOW), 1);
    assert_int_equal(postbag__lane_scheduler_pick(&c, BULK), 0);
}

PLAIN_CASE(test_bulk_gets_its_share_while_one_urgent_lane_is_busy)
{
    struct lane_scheduler c = {.share = 8};
    int out[4];

    send(&c, BULK | MIDDLE, 7, out);
    assert_int_equal(out[0], 0);
    send(&c, BULK | MIDDLE, 800, out);
    assert_int_equal(out[0], 100);
    assert_int_equal(out[2], 700);
}

/* Bulk gets an eighth of the sends, lane 1 an eighth of the rest, and lane 2 an
 * eighth of what then remains. */
PLAIN_CASE(test_every_waiting_lane_gets_its_share)
{
    struct lane_scheduler c = {.share = 8};
    int out[4];

    send(&c, ALL, 8 * 512, out);
    assert_int_equal(out[0], 512);
    assert_int_equal(out[1], 448);
    assert_int_equal(out[2], 392);
    assert_int_equal(out[3], 2744);
}

PLAIN_CASE(test_every_lane_gets_turns_if_the_option_lane_share_is_2)
{
    struct lane_scheduler c = {.share = 2};
    int out[4];

    send(&c, ALL, 800, out);
    assert_int_equal(out[0], 400);
    assert_int_equal(out[1], 200);
    assert_int_equal(out[2], 100);
    assert_int_equal(out[3], 100);
}

PLAIN_CASE(test_idle_lane_does_not_save_up_its_share)
{
    struct lane_scheduler c = {.share = 8};
    int out[4];

    send(&c, HIGH, 1000, out);
    assert_int_equal(postbag__lane_scheduler_pick(&c, BULK | HIGH), 3);
}

/* Bulk misses many turns while lane 3 sends. The scheduler must make up for them
 * with only one extra bulk send. */
PLAIN_CASE(test_lane_that_missed_many_turns_gets_only_one_extra_send)
{
    struct lane_scheduler c = {.share = 8};
    int out[4];

    for (int i = 0; i < 1000; i++)
        postbag__lane_scheduler_note_sent(&c, 3, BULK | HIGH);
    send(&c, BULK | HIGH, 8, out);
    assert_int_equal(out[0], 1);
    assert_int_equal(out[3], 7);
}

int main(void)
{
    return run_cases();
}
