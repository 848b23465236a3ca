/* SPDX-License-Identifier: MIT */
/* Tests whether disconnects are blamed on a message or on the link. */
#include "sender/retry/suspicion.h"

#include <string.h>

#include "disconnects.h"
#include "unit.h"

PLAIN_CASE(test_rows_are_sent_singly_after_two_connections_end_without_a_puback)
{
    struct suspicion s = {0};

    assert_int_equal(simulate_hang_up(&s, 0, "abc", 0), SUSPICION_NONE);
    assert_int_equal(suspicion_isolates(&s), 0);
    assert_int_equal(simulate_hang_up(&s, 0, "abc", 0), SUSPICION_NONE);
    assert_int_equal(suspicion_isolates(&s), 1);
}

PLAIN_CASE(
    test_row_causing_hang_ups_is_set_aside_even_if_other_rows_get_pubacks)
{
    struct suspicion s = {0};
    const struct disconnect d = {0};
    enum suspicion_verdict verdict = SUSPICION_NONE;

    for (int i = 0; i < 7; i++) {
        assert_int_equal(verdict, SUSPICION_NONE);
        postbag__suspicion_link_up(&s);
        postbag__suspicion_answered(&s, 1, 1);
        postbag__suspicion_answered(&s, 2, 1);
        postbag__suspicion_lost(&s, 7, 3);
        if (!suspicion_isolates(&s))
            postbag__suspicion_lost(&s, 100 + i, 4);
        verdict = postbag__suspicion_disconnect(&s, SUSPICION_HANG_UP, &d);
    }
    assert_int_equal(verdict, SUSPICION_SET_ASIDE);
    assert_int_equal(s.oldest, 7);
}

PLAIN_CASE(test_puback_resets_the_count_of_consecutive_disconnects)
{
    struct suspicion s = {0};

    for (int i = 0; i < 10; i++) {
        (void)simulate_hang_up(&s, 0, "abc", 0);
        (void)simulate_hang_up(&s, 1, "abc", 0);
        assert_int_equal(suspicion_isolates(&s), 0);
        postbag__suspicion_forget(&s, 'a');
    }
}

PLAIN_CASE(test_disconnect_with_nothing_in_flight_is_not_counted)
{
    struct suspicion s = {0};

    for (int i = 0; i < 10; i++)
        assert_int_equal(simulate_hang_up(&s, 0, "", 0), SUSPICION_NONE);
    assert_int_equal(s.disconnects, 0);
    assert_int_equal(suspicion_isolates(&s), 0);
}

/* The broker goes down with a row in flight, and then every connect fails. */
PLAIN_CASE(test_failed_connects_are_not_counted_against_a_row)
{
    struct suspicion s = {0};

    assert_int_equal(simulate_hang_up(&s, 1, "a", 0), SUSPICION_NONE);
    for (int i = 0; i < 10; i++) {
        const struct disconnect lone = {.is_suspect = i % 2};

        assert_int_equal(
            postbag__suspicion_disconnect(&s, SUSPICION_HANG_UP, &lone),
            SUSPICION_NONE);
    }
    assert_int_equal(s.records[0].failures, 1);
    assert_int_equal(s.disconnects, 0);
}

PLAIN_CASE(
    test_rows_are_sent_singly_if_the_broker_says_a_row_caused_a_disconnect)
{
    struct suspicion s = {0};

    assert_int_equal(
        simulate_disconnect(&s, 0, "ab", SUSPICION_BLAME, 0), SUSPICION_NONE);
    assert_int_equal(suspicion_isolates(&s), 1);
}

PLAIN_CASE(
    test_rows_in_flight_at_a_hang_up_are_sent_singly_until_all_are_answered)
{
    struct suspicion s = {0};

    (void)simulate_hang_up(&s, 0, "abc", 0);
    (void)simulate_hang_up(&s, 0, "abc", 0);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(suspicion_isolates(&s), 1);
        postbag__suspicion_answered(&s, 1, 1);
    }
    assert_int_equal(suspicion_isolates(&s), 0);
}

PLAIN_CASE(test_row_is_set_aside_if_it_was_alone_in_flight_at_three_disconnects)
{
    struct suspicion s = {0};

    assert_int_equal(simulate_hang_up(&s, 0, "a", 0), SUSPICION_NONE);
    /* Two other messages are answered.  That does not reset the count of row
     * "a". */
    assert_int_equal(simulate_hang_up(&s, 2, "a", 0), SUSPICION_NONE);
    assert_int_equal(simulate_hang_up(&s, 0, "a", 0), SUSPICION_SET_ASIDE);
    /* The relay may fail to store that the row is set aside. So another disconnect
     * with this row in flight must give the verdict again. */
    assert_int_equal(simulate_hang_up(&s, 0, "a", 0), SUSPICION_SET_ASIDE);
}

PLAIN_CASE(test_disconnect_counts_against_a_row_only_if_it_was_sent_alone)
{
    struct suspicion s = {0};

    (void)simulate_hang_up(&s, 0, "a", 0);
    (void)simulate_hang_up(&s, 0, "a", 0);
    assert_int_equal(simulate_hang_up(&s, 0, "ab", 0), SUSPICION_NONE);
    assert_int_equal(simulate_hang_up(&s, 0, "b", 0), SUSPICION_NONE);
    assert_int_equal(simulate_hang_up(&s, 0, "b", 0), SUSPICION_NONE);
}

PLAIN_CASE(test_rows_are_sent_singly_until_each_is_answered_or_set_aside)
{
    struct suspicion s = {0};

    (void)simulate_hang_up(&s, 0, "a", 0);
    (void)simulate_hang_up(&s, 0, "ab", 0);
    (void)simulate_hang_up(&s, 0, "a", 0);
    assert_int_equal(simulate_hang_up(&s, 0, "a", 0), SUSPICION_SET_ASIDE);
    assert_int_equal(suspicion_isolates(&s), 1);
    postbag__suspicion_answered(&s, 1, 1);
    assert_int_equal(suspicion_isolates(&s), 0);
}

PLAIN_CASE(test_suspect_dies_of_a_hang_up_only_if_other_rows_were_answered)
{
    struct suspicion s = {0};

    for (int i = 0; i < 100; i++)
        assert_int_equal(simulate_hang_up(&s, 0, "a", 1), SUSPICION_RETRY);
    assert_int_equal(simulate_hang_up(&s, 1, "a", 1), SUSPICION_DEAD);
}

/* ---- a broker that hangs up after a refusal ---- */

/* Simulates a connection on which the broker accepts or refuses one send, and then
 * hangs up with `row` in flight.  Returns the verdict on that row. */
static enum suspicion_verdict hang_up_after(
    struct suspicion *s, int is_success, char row, int is_suspect)
{
    postbag__suspicion_link_up(s);
    postbag__suspicion_answered(s, 1, is_success);
    postbag__suspicion_lost(s, row, 2);
    return postbag__suspicion_disconnect(
        s, SUSPICION_HANG_UP, &(struct disconnect){.is_suspect = is_suspect});
}

PLAIN_CASE(test_refusal_before_a_hang_up_does_not_count_as_a_successful_send)
{
    struct suspicion s = {0};

    assert_int_equal(hang_up_after(&s, 0, 'a', 0), SUSPICION_NONE);
    assert_int_equal(hang_up_after(&s, 0, 'b', 0), SUSPICION_NONE);
    assert_int_equal(suspicion_isolates(&s), 1);
    assert_int_equal(hang_up_after(&s, 0, 'c', 1), SUSPICION_RETRY);
    assert_int_equal(hang_up_after(&s, 1, 'c', 1), SUSPICION_DEAD);
}

/* ---- no PUBACK in time ---- */

/* Simulates a connection on which the broker skips `row` but answers a later send,
 * until the ack timeout expires.  Returns the verdict on that row. */
static enum suspicion_verdict pass_over(struct suspicion *s, int64_t row)
{
    postbag__suspicion_link_up(s);
    postbag__suspicion_answered(s, 1, 1);
    postbag__suspicion_answered(s, 3, 1);
    postbag__suspicion_lost(s, row + 1, 4);
    postbag__suspicion_lost(s, row, 2);
    postbag__suspicion_lost(s, row + 2, 5);
    return postbag__suspicion_disconnect(
        s, SUSPICION_SILENCE, &(struct disconnect){0});
}

static enum suspicion_verdict fall_silent(
    struct suspicion *s, int answers, const char *rows)
{
    return simulate_disconnect(s, answers, rows, SUSPICION_SILENCE, 0);
}

PLAIN_CASE(test_row_skipped_three_times_is_set_aside)
{
    struct suspicion s = {0};

    assert_int_equal(pass_over(&s, 'a'), SUSPICION_NONE);
    assert_int_equal(pass_over(&s, 'a'), SUSPICION_NONE);
    assert_int_equal(pass_over(&s, 'a'), SUSPICION_SET_ASIDE);
    assert_int_equal(s.oldest, 'a');
    assert_int_equal(suspicion_isolates(&s), 0);
}

/* The broker skips row "a" once.  On the next two connections, "a" is the only row,
 * so there is no later row that the broker could answer.  The ack timeouts of those
 * connections must still count against "a". */
PLAIN_CASE(test_ack_timeouts_count_against_a_row_that_was_skipped_before)
{
    struct suspicion s = {0};

    assert_int_equal(pass_over(&s, 'a'), SUSPICION_NONE);
    assert_int_equal(fall_silent(&s, 0, "a"), SUSPICION_NONE);
    assert_int_equal(fall_silent(&s, 0, "a"), SUSPICION_SET_ASIDE);
}

PLAIN_CASE(test_row_is_not_blamed_when_the_broker_skips_a_different_row)
{
    struct suspicion s = {0};

    for (int i = 0; i < 10; i++)
        assert_int_equal(pass_over(&s, 'a' + i), SUSPICION_NONE);
    for (int i = 0; i < 10; i++)
        assert_int_equal(fall_silent(&s, 0, "z"), SUSPICION_NONE);
}

/* The broker answers the first sends, and then stops answering altogether.  So it
 * has not skipped any row, and no row is blamed for the ack timeout. */
PLAIN_CASE(test_ack_timeout_is_not_counted_if_no_row_was_skipped)
{
    struct suspicion s = {0};

    for (int i = 0; i < 10; i++) {
        assert_int_equal(fall_silent(&s, 2, "ab"), SUSPICION_NONE);
        assert_int_equal(fall_silent(&s, 0, "a"), SUSPICION_NONE);
    }
    assert_int_equal(s.records[0].failures, 0);
    assert_int_equal(s.disconnects, 0);
}

/* Normally an ack timeout counts against a row only if the broker has answered a
 * later row. But an unanswered row can keep all later rows from being sent, for
 * example with a window of one. No later row can then be answered, so the timeouts
 * must count against the blocking row anyway. */
PLAIN_CASE(test_unanswered_row_that_blocks_others_is_set_aside)
{
    static const enum suspicion_verdict expected[] = {
        SUSPICION_NONE, SUSPICION_NONE, SUSPICION_SET_ASIDE, SUSPICION_NONE};
    const struct disconnect in_the_way = {.blocks_others = 1};
    struct suspicion s = {0};

    for (int i = 0; i < 4; i++) {
        postbag__suspicion_link_up(&s);
        postbag__suspicion_lost(&s, i < 3 ? 'a' : 'b', 1);
        assert_int_equal(
            postbag__suspicion_disconnect(&s, SUSPICION_SILENCE, &in_the_way),
            expected[i]);
    }
    assert_int_equal(suspicion_isolates(&s), 0);
}

PLAIN_CASE(test_unanswered_row_is_set_aside_while_rows_are_sent_singly)
{
    struct suspicion s = {0};

    (void)simulate_hang_up(&s, 0, "abc", 0);
    (void)simulate_hang_up(&s, 0, "abc", 0);
    assert_int_equal(fall_silent(&s, 0, "a"), SUSPICION_NONE);
    assert_int_equal(fall_silent(&s, 0, "a"), SUSPICION_NONE);
    assert_int_equal(fall_silent(&s, 0, "a"), SUSPICION_SET_ASIDE);
}

PLAIN_CASE(test_suspect_dies_of_an_ack_timeout_only_if_other_rows_were_answered)
{
    struct suspicion s = {0};

    assert_int_equal(
        simulate_disconnect(&s, 0, "a", SUSPICION_SILENCE, 1), SUSPICION_RETRY);
    assert_int_equal(
        simulate_disconnect(&s, 1, "a", SUSPICION_SILENCE, 1), SUSPICION_DEAD);
}

/* ---- quota exceeded ---- */

PLAIN_CASE(test_row_that_exceeds_the_brokers_quota_on_its_own_is_set_aside)
{
    struct suspicion s = {0};

    assert_int_equal(
        simulate_disconnect(&s, 0, "ab", SUSPICION_QUOTA, 0), SUSPICION_NONE);
    assert_int_equal(suspicion_isolates(&s), 1);
    assert_int_equal(
        simulate_disconnect(&s, 0, "a", SUSPICION_QUOTA, 0), SUSPICION_NONE);
    assert_int_equal(
        simulate_disconnect(&s, 0, "a", SUSPICION_QUOTA, 0), SUSPICION_NONE);
    assert_int_equal(simulate_disconnect(&s, 0, "a", SUSPICION_QUOTA, 0),
        SUSPICION_SET_ASIDE);
}

PLAIN_CASE(test_row_is_not_set_aside_if_other_rows_used_up_the_brokers_quota)
{
    struct suspicion s = {0};

    for (int i = 0; i < 10; i++)
        assert_int_equal(simulate_disconnect(&s, 1, "a", SUSPICION_QUOTA, 0),
            SUSPICION_NONE);
    assert_int_equal(s.records[0].failures, 0);
    assert_int_equal(
        simulate_disconnect(&s, 1, "a", SUSPICION_QUOTA, 1), SUSPICION_COUNT);
    assert_int_equal(
        simulate_disconnect(&s, 0, "a", SUSPICION_QUOTA, 1), SUSPICION_RETRY);
}

/* ---- other cases ---- */

PLAIN_CASE(test_disconnects_unrelated_to_rows_are_ignored)
{
    struct suspicion s = {0};

    for (int i = 0; i < 10; i++) {
        assert_int_equal(simulate_disconnect(&s, 0, "a", SUSPICION_NO_ROWS, 0),
            SUSPICION_NONE);
        assert_int_equal(simulate_disconnect(&s, 1, "a", SUSPICION_NO_ROWS, 1),
            SUSPICION_NONE);
    }
    assert_int_equal(s.records[0].failures, 0);
    assert_int_equal(suspicion_isolates(&s), 0);
}

PLAIN_CASE(
    test_count_of_rows_set_aside_is_reset_when_the_broker_accepts_a_message)
{
    struct suspicion s = {0};

    for (int i = 0; i < 9; i++)
        (void)simulate_hang_up(&s, 0, i < 3 ? "a" : i < 6 ? "b" : "c", 0);
    assert_int_equal(s.set_aside, 3);
    postbag__suspicion_link_up(&s);
    assert_int_equal(s.set_aside, 3);
    postbag__suspicion_answered(&s, 1, 1);
    assert_int_equal(s.set_aside, 0);
}

/* Tries every sequence of eight connections that end without an answer.  No row may
 * become dead.  A row may be set aside only after three disconnects at which it was
 * the only row in flight. */
PLAIN_CASE(test_no_row_dies_on_connections_without_any_answer)
{
    static const char *const flights[] = {"", "a", "b", "ab"};

    for (unsigned history = 0; history < 65536; history++) {
        struct suspicion s = {0};
        int alone[2] = {0};

        for (int i = 0; i < 8; i++) {
            const char *rows = flights[history >> (2 * i) & 3];
            enum suspicion_verdict v = simulate_hang_up(&s, 0, rows, 0);

            assert_int_not_equal(v, SUSPICION_DEAD);
            if (strlen(rows) == 1)
                alone[*rows - 'a']++;
            if (v == SUSPICION_SET_ASIDE)
                assert_true(alone[*rows - 'a'] >= 3);
        }
    }
}

int main(void)
{
    return run_cases();
}
