/* SPDX-License-Identifier: MIT */
/* How long a PUBACK is waited for, and what counts as progress. */
#include "sender/ack_timeout.h"
#include "unit.h"

#define CASE(name) CASE_WITH(begin, NULL, name)

enum { WAIT = 1000 };

static struct ack_timeout p;

static int begin(void **state)
{
    (void)state;
    memset(&p, 0xff, sizeof(p));
    postbag__ack_timeout_restart(&p, 100);
    return 0;
}

static int is_over_at(int64_t now_us, uint64_t taken)
{
    return postbag__ack_timeout_is_over(&p, now_us, WAIT, &taken);
}

static int is_over_idle(int64_t now_us)
{
    return postbag__ack_timeout_is_over(&p, now_us, WAIT, NULL);
}

CASE(test_ack_timeout_is_checked_at_half_time_and_at_the_end)
{
    assert_int_equal(postbag__ack_timeout_deadline(&p, WAIT), 600);
    assert_false(is_over_idle(600));
    assert_int_equal(postbag__ack_timeout_deadline(&p, WAIT), 1100);
}

CASE(test_ack_timeout_expires_when_no_bytes_are_queued)
{
    assert_false(is_over_idle(600));
    assert_false(is_over_idle(1099));
    assert_true(is_over_idle(1100));
}

CASE(test_ack_timeout_expires_when_the_transfer_stalls)
{
    assert_false(is_over_at(600, 5000));
    assert_true(is_over_at(1100, 5000));
}

CASE(test_ack_timeout_restarts_when_bytes_move)
{
    assert_false(is_over_at(600, 5000));
    assert_false(is_over_at(1100, 5001));
    assert_int_equal(postbag__ack_timeout_deadline(&p, WAIT), 1600);
    assert_false(is_over_at(1600, 5002));
    assert_true(is_over_at(2100, 5002));
}

/* Bytes that first move at the deadline are the next message or a PINGREQ. */
CASE(test_ack_timeout_bytes_at_the_end_alone_are_no_progress)
{
    assert_false(is_over_idle(600));
    assert_true(is_over_at(1100, 5000));
}

CASE(test_ack_timeout_the_last_bytes_are_progress_too)
{
    assert_false(is_over_at(600, 5000));
    assert_false(is_over_idle(1100));
    assert_false(is_over_idle(1600));
    assert_true(is_over_idle(2100));
}

/* Without a check at half time, no progress is known at the deadline. */
CASE(test_ack_timeout_expires_if_first_checked_late)
{
    assert_true(is_over_at(5000, 5000));
}

CASE(test_ack_timeout_restart_clears_the_half_time_sample)
{
    assert_false(is_over_at(600, 5000));
    postbag__ack_timeout_restart(&p, 700);
    assert_int_equal(postbag__ack_timeout_deadline(&p, WAIT), 1200);
    assert_false(is_over_idle(1200));
    assert_true(is_over_at(1700, 6000));
}

/* ---- a message that the broker skips ---- */

static struct overtaking o;

static int is_overtaken_at(int64_t now_us, uint64_t oldest, uint64_t answered)
{
    assert_true(postbag__overtaking_is_due(&o, now_us));
    return postbag__overtaking_check(&o, now_us, WAIT, oldest, answered);
}

CASE(test_overtaking_expires_one_timeout_after_it_is_seen)
{
    postbag__overtaking_restart(&o, 100, WAIT);
    assert_false(postbag__overtaking_is_due(&o, 1099));
    assert_false(is_overtaken_at(1100, 1, 9));
    assert_false(postbag__overtaking_is_due(&o, 2099));
    assert_true(is_overtaken_at(2100, 1, 50));
}

CASE(test_overtaking_restarts_for_another_message)
{
    postbag__overtaking_restart(&o, 100, WAIT);
    assert_false(is_overtaken_at(1100, 1, 9));
    assert_false(is_overtaken_at(2100, 12, 20)); /* sent later than 9 */
    assert_false(is_overtaken_at(3100, 0, 20));  /* nothing is in flight */
    postbag__overtaking_restart(&o, 4000, WAIT);
    assert_false(is_overtaken_at(5000, 1, 3));
}

CASE(test_overtaking_never_expires_with_pubacks_in_order)
{
    postbag__overtaking_restart(&o, 100, WAIT);
    for (int n = 1; n < 100; n++)
        assert_false(is_overtaken_at(
            100 + WAIT * n, (uint64_t)n * 10 + 1, (uint64_t)n * 10));
}

int main(void)
{
    return run_cases();
}
