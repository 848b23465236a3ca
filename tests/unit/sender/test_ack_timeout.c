/* SPDX-License-Identifier: MIT */
/* Tests how long the relay waits for a PUBACK, and what restarts that wait. */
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

CASE(test_ack_timeout_is_checked_halfway_through_and_at_its_end)
{
    assert_int_equal(postbag__ack_timeout_deadline(&p, WAIT), 600);
    assert_false(is_over_idle(600));
    assert_int_equal(postbag__ack_timeout_deadline(&p, WAIT), 1100);
}

CASE(test_ack_timeout_expires_on_time_if_the_link_is_idle)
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

CASE(test_ack_timeout_restarts_while_bytes_are_being_transferred)
{
    assert_false(is_over_at(600, 5000));
    assert_false(is_over_at(1100, 5001));
    assert_int_equal(postbag__ack_timeout_deadline(&p, WAIT), 1600);
    assert_false(is_over_at(1600, 5002));
    assert_true(is_over_at(2100, 5002));
}

/* The link is idle halfway through the timeout, and busy at the deadline.  Those
 * late bytes belong to the next message or to a PINGREQ, so they must not extend
 * the wait for the PUBACK. */
CASE(test_traffic_that_starts_just_at_the_deadline_does_not_extend_the_timeout)
{
    assert_false(is_over_idle(600));
    assert_true(is_over_at(1100, 5000));
}

CASE(test_ack_timeout_restarts_when_the_transfer_finishes)
{
    assert_false(is_over_at(600, 5000));
    assert_false(is_over_idle(1100));
    assert_false(is_over_idle(1600));
    assert_true(is_over_idle(2100));
}

/* A check halfway through the timeout records how many bytes the broker has
 * received. The final check looks for progress since then. Here the halfway check
 * is missed, so the final check sees no progress and the timeout expires. */
CASE(test_ack_timeout_expires_if_the_halfway_check_was_missed)
{
    assert_true(is_over_at(5000, 5000));
}

CASE(test_restarting_the_ack_timeout_forgets_earlier_transfer_progress)
{
    assert_false(is_over_at(600, 5000));
    postbag__ack_timeout_restart(&p, 700);
    assert_int_equal(postbag__ack_timeout_deadline(&p, WAIT), 1200);
    assert_false(is_over_idle(1200));
    assert_true(is_over_at(1700, 6000));
}

/* ---- a message that gets no PUBACK while later messages do ---- */

static struct overtaking o;

static int is_overtaken_at(int64_t now_us, uint64_t oldest, uint64_t answered)
{
    assert_true(postbag__overtaking_is_due(&o, now_us));
    return postbag__overtaking_check(&o, now_us, WAIT, oldest, answered);
}

CASE(test_message_times_out_if_the_broker_answers_only_later_messages)
{
    postbag__overtaking_restart(&o, 100, WAIT);
    assert_false(postbag__overtaking_is_due(&o, 1099));
    assert_false(is_overtaken_at(1100, 1, 9));
    assert_false(postbag__overtaking_is_due(&o, 2099));
    assert_true(is_overtaken_at(2100, 1, 50));
}

CASE(test_message_overtaken_for_less_than_the_ack_timeout_does_not_time_out)
{
    postbag__overtaking_restart(&o, 100, WAIT);
    assert_false(is_overtaken_at(1100, 1, 9));
    /* Sends are numbered in order. At the previous check, the newest answered
     * send was 9, so send 12 had not been overtaken then. Send 12 is now the
     * oldest unanswered one, but it has been overtaken for less than a whole
     * timeout. */
    assert_false(is_overtaken_at(2100, 12, 20));
    assert_false(is_overtaken_at(3100, 0, 20)); /* nothing is in flight */
    postbag__overtaking_restart(&o, 4000, WAIT);
    assert_false(is_overtaken_at(5000, 1, 3));
}

CASE(test_no_message_counts_as_overtaken_if_pubacks_come_in_order)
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
