/* SPDX-License-Identifier: MIT */
/*
 * Tests that each row keeps its own failure count, even if other rows cause
 * disconnects in between.
 */
#include "sender/retry/suspicion.h"

#include "disconnects.h"
#include "unit.h"

/*
 * Each letter stands for a row. The connection ends six times, alternately with the
 * rows x, z and with the rows a, b, c in flight. On each connection, the broker
 * first acknowledges some other message.
 *
 * Row a is the oldest row in flight at three of the disconnects. That must make the
 * relay send one row at a time.
 */
PLAIN_CASE(
    test_rows_are_sent_one_at_a_time_after_three_disconnects_on_the_same_row)
{
    struct suspicion s = {0};

    for (int i = 0; i < 3; i++) {
        assert_int_equal(suspicion_isolates(&s), 0);
        assert_int_equal(simulate_hang_up(&s, 1, "xz", 0), SUSPICION_NONE);
        postbag__suspicion_forget(&s, 'x');
        assert_int_equal(simulate_hang_up(&s, 1, "abc", 0), SUSPICION_NONE);
    }
    assert_int_equal(suspicion_isolates(&s), 1);
}

/* Eight rows fail in turn, over and over. A failure is either a disconnect or a
 * missing PUBACK. */
PLAIN_CASE(
    test_each_row_is_set_aside_at_its_third_failure_even_if_rows_alternate)
{
    struct suspicion s = {0};

    (void)simulate_hang_up(&s, 0, "abcdefgh", 0);
    (void)simulate_hang_up(&s, 0, "abcdefgh", 0);
    for (int i = 0; i < 3 * 8; i++) {
        const char row[] = {(char)('a' + i % 8), 0};

        assert_int_equal(simulate_disconnect(&s, 0, row,
                             i % 2 ? SUSPICION_SILENCE : SUSPICION_HANG_UP, 0),
            i < 2 * 8 ? SUSPICION_NONE : SUSPICION_SET_ASIDE);
    }
}

PLAIN_CASE(test_puback_resets_the_failure_count_of_its_own_row_only)
{
    struct suspicion s = {0};

    (void)simulate_hang_up(&s, 0, "a", 0);
    (void)simulate_hang_up(&s, 0, "b", 0);
    (void)simulate_hang_up(&s, 0, "a", 0);
    (void)simulate_hang_up(&s, 0, "b", 0);
    postbag__suspicion_forget(&s, 'b');
    postbag__suspicion_forget(&s, 'c');
    assert_int_equal(simulate_hang_up(&s, 0, "b", 0), SUSPICION_NONE);
    assert_int_equal(simulate_hang_up(&s, 0, "a", 0), SUSPICION_SET_ASIDE);
}

/* The dead row is sent again, as after a requeue by an operator. */
PLAIN_CASE(test_failure_count_restarts_after_a_row_has_died)
{
    struct suspicion s = {0};

    for (int i = 0; i < 3; i++)
        (void)simulate_hang_up(&s, 0, "a", 0);
    assert_int_equal(simulate_hang_up(&s, 1, "a", 1), SUSPICION_DEAD);
    assert_int_equal(simulate_hang_up(&s, 0, "a", 0), SUSPICION_NONE);
    assert_int_equal(simulate_hang_up(&s, 0, "a", 0), SUSPICION_NONE);
    assert_int_equal(simulate_hang_up(&s, 0, "a", 0), SUSPICION_SET_ASIDE);
}

int main(void)
{
    return run_cases();
}
