/* SPDX-License-Identifier: MIT */
/* Tests whether disconnects are blamed on a message or on the link. */
#include "sender/retry/suspicion.h"

#include <string.h>

#include "ends.h"
#include "unit.h"

PLAIN_CASE(test_suspicion_two_disconnects_without_an_answer_isolate)
{
    struct suspicion s = {0};

    assert_int_equal(die(&s, 0, "abc", 0), SUSPICION_NONE);
    assert_int_equal(suspicion_isolates(&s), 0);
    assert_int_equal(die(&s, 0, "abc", 0), SUSPICION_NONE);
    assert_int_equal(suspicion_isolates(&s), 1);
}

PLAIN_CASE(test_alarms_do_not_shield_a_bad_message)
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

PLAIN_CASE(test_suspicion_answer_resets_the_disconnect_count)
{
    struct suspicion s = {0};

    for (int i = 0; i < 10; i++) {
        (void)die(&s, 0, "abc", 0);
        (void)die(&s, 1, "abc", 0);
        assert_int_equal(suspicion_isolates(&s), 0);
        postbag__suspicion_forget(&s, 'a');
    }
}

PLAIN_CASE(test_suspicion_idle_connection_counts_for_nothing)
{
    struct suspicion s = {0};

    for (int i = 0; i < 10; i++)
        assert_int_equal(die(&s, 0, "", 0), SUSPICION_NONE);
    assert_int_equal(s.disconnects, 0);
    assert_int_equal(suspicion_isolates(&s), 0);
}

/* The broker goes down with a row in flight, and then every connect fails. */
PLAIN_CASE(test_suspicion_failed_connects_are_not_counted)
{
    struct suspicion s = {0};

    assert_int_equal(die(&s, 1, "a", 0), SUSPICION_NONE);
    for (int i = 0; i < 10; i++) {
        const struct disconnect lone = {.is_suspect = i % 2};

        assert_int_equal(
            postbag__suspicion_disconnect(&s, SUSPICION_HANG_UP, &lone),
            SUSPICION_NONE);
    }
    assert_int_equal(s.records[0].failures, 1);
    assert_int_equal(s.disconnects, 0);
}

PLAIN_CASE(test_suspicion_blame_isolates_at_once)
{
    struct suspicion s = {0};

    assert_int_equal(end_with(&s, 0, "ab", SUSPICION_BLAME, 0), SUSPICION_NONE);
    assert_int_equal(suspicion_isolates(&s), 1);
}

PLAIN_CASE(test_suspicion_isolation_ends_when_all_lost_rows_settled)
{
    struct suspicion s = {0};

    (void)die(&s, 0, "abc", 0);
    (void)die(&s, 0, "abc", 0);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(suspicion_isolates(&s), 1);
        postbag__suspicion_answered(&s, 1, 1);
    }
    assert_int_equal(suspicion_isolates(&s), 0);
}

PLAIN_CASE(test_suspicion_third_disconnect_alone_sets_aside)
{
    struct suspicion s = {0};

    assert_int_equal(die(&s, 0, "a", 0), SUSPICION_NONE);
    /* Answers to other messages do not reset its count. */
    assert_int_equal(die(&s, 2, "a", 0), SUSPICION_NONE);
    assert_int_equal(die(&s, 0, "a", 0), SUSPICION_SET_ASIDE);
    /* If the verdict could not be written, the next disconnect repeats it. */
    assert_int_equal(die(&s, 0, "a", 0), SUSPICION_SET_ASIDE);
}

PLAIN_CASE(test_suspicion_counts_only_disconnects_of_the_row_alone)
{
    struct suspicion s = {0};

    (void)die(&s, 0, "a", 0);
    (void)die(&s, 0, "a", 0);
    assert_int_equal(die(&s, 0, "ab", 0), SUSPICION_NONE);
    assert_int_equal(die(&s, 0, "b", 0), SUSPICION_NONE);
    assert_int_equal(die(&s, 0, "b", 0), SUSPICION_NONE);
}

PLAIN_CASE(test_suspicion_setting_aside_counts_as_settled)
{
    struct suspicion s = {0};

    (void)die(&s, 0, "a", 0);
    (void)die(&s, 0, "ab", 0);
    (void)die(&s, 0, "a", 0);
    assert_int_equal(die(&s, 0, "a", 0), SUSPICION_SET_ASIDE);
    assert_int_equal(suspicion_isolates(&s), 1);
    postbag__suspicion_answered(&s, 1, 1);
    assert_int_equal(suspicion_isolates(&s), 0);
}

PLAIN_CASE(test_suspicion_suspect_is_dead_only_if_others_were_answered)
{
    struct suspicion s = {0};

    for (int i = 0; i < 100; i++)
        assert_int_equal(die(&s, 0, "a", 1), SUSPICION_RETRY);
    assert_int_equal(die(&s, 1, "a", 1), SUSPICION_DEAD);
}

/* ---- a broker that hangs up after a refusal ---- */

/*
 * The broker answers the first send, then disconnects with this row in flight.
 */
static enum suspicion_verdict hang_up_after(
    struct suspicion *s, int is_success, char row, int is_suspect)
{
    postbag__suspicion_link_up(s);
    postbag__suspicion_answered(s, 1, is_success);
    postbag__suspicion_lost(s, row, 2);
    return postbag__suspicion_disconnect(
        s, SUSPICION_HANG_UP, &(struct disconnect){.is_suspect = is_suspect});
}

PLAIN_CASE(test_suspicion_refusal_does_not_prove_the_connection)
{
    struct suspicion s = {0};

    assert_int_equal(hang_up_after(&s, 0, 'a', 0), SUSPICION_NONE);
    assert_int_equal(hang_up_after(&s, 0, 'b', 0), SUSPICION_NONE);
    assert_int_equal(suspicion_isolates(&s), 1);
    assert_int_equal(hang_up_after(&s, 0, 'c', 1), SUSPICION_RETRY);
    assert_int_equal(hang_up_after(&s, 1, 'c', 1), SUSPICION_DEAD);
}

/* ---- no PUBACK in time ---- */

/*
 * The broker skips this row but answers a later send, and the ack timeout
 * expires.
 */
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
    return end_with(s, answers, rows, SUSPICION_SILENCE, 0);
}

PLAIN_CASE(test_suspicion_row_skipped_three_times_is_set_aside)
{
    struct suspicion s = {0};

    assert_int_equal(pass_over(&s, 'a'), SUSPICION_NONE);
    assert_int_equal(pass_over(&s, 'a'), SUSPICION_NONE);
    assert_int_equal(pass_over(&s, 'a'), SUSPICION_SET_ASIDE);
    assert_int_equal(s.oldest, 'a');
    assert_int_equal(suspicion_isolates(&s), 0);
}

/* By the second timeout, all other rows are settled. */
PLAIN_CASE(test_suspicion_silence_counts_against_a_skipped_row)
{
    struct suspicion s = {0};

    assert_int_equal(pass_over(&s, 'a'), SUSPICION_NONE);
    assert_int_equal(fall_silent(&s, 0, "a"), SUSPICION_NONE);
    assert_int_equal(fall_silent(&s, 0, "a"), SUSPICION_SET_ASIDE);
}

PLAIN_CASE(test_suspicion_skipped_row_does_not_count_against_another)
{
    struct suspicion s = {0};

    for (int i = 0; i < 10; i++)
        assert_int_equal(pass_over(&s, 'a' + i), SUSPICION_NONE);
    for (int i = 0; i < 10; i++)
        assert_int_equal(fall_silent(&s, 0, "z"), SUSPICION_NONE);
}

/* The broker answered only earlier sends, so it skipped nothing. */
PLAIN_CASE(test_suspicion_silence_after_answers_counts_for_nothing)
{
    struct suspicion s = {0};

    for (int i = 0; i < 10; i++) {
        assert_int_equal(fall_silent(&s, 2, "ab"), SUSPICION_NONE);
        assert_int_equal(fall_silent(&s, 0, "a"), SUSPICION_NONE);
    }
    assert_int_equal(s.records[0].failures, 0);
    assert_int_equal(s.disconnects, 0);
}

/*
 * With a window of one, or a row as large as the window, no other row can be
 * sent.
 */
PLAIN_CASE(test_suspicion_silence_in_the_way_of_others_sets_aside)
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

PLAIN_CASE(test_suspicion_silence_in_isolation_sets_aside)
{
    struct suspicion s = {0};

    (void)die(&s, 0, "abc", 0);
    (void)die(&s, 0, "abc", 0);
    assert_int_equal(fall_silent(&s, 0, "a"), SUSPICION_NONE);
    assert_int_equal(fall_silent(&s, 0, "a"), SUSPICION_NONE);
    assert_int_equal(fall_silent(&s, 0, "a"), SUSPICION_SET_ASIDE);
}

PLAIN_CASE(test_suspicion_silent_suspect_is_dead_if_others_are_answered)
{
    struct suspicion s = {0};

    assert_int_equal(
        end_with(&s, 0, "a", SUSPICION_SILENCE, 1), SUSPICION_RETRY);
    assert_int_equal(
        end_with(&s, 1, "a", SUSPICION_SILENCE, 1), SUSPICION_DEAD);
}

/* ---- quota exceeded ---- */

PLAIN_CASE(test_suspicion_quota_sets_aside_a_row_that_exceeds_it_alone)
{
    struct suspicion s = {0};

    assert_int_equal(end_with(&s, 0, "ab", SUSPICION_QUOTA, 0), SUSPICION_NONE);
    assert_int_equal(suspicion_isolates(&s), 1);
    assert_int_equal(end_with(&s, 0, "a", SUSPICION_QUOTA, 0), SUSPICION_NONE);
    assert_int_equal(end_with(&s, 0, "a", SUSPICION_QUOTA, 0), SUSPICION_NONE);
    assert_int_equal(
        end_with(&s, 0, "a", SUSPICION_QUOTA, 0), SUSPICION_SET_ASIDE);
}

PLAIN_CASE(test_suspicion_quota_that_others_used_up_counts_for_nothing)
{
    struct suspicion s = {0};

    for (int i = 0; i < 10; i++)
        assert_int_equal(
            end_with(&s, 1, "a", SUSPICION_QUOTA, 0), SUSPICION_NONE);
    assert_int_equal(s.records[0].failures, 0);
    assert_int_equal(end_with(&s, 1, "a", SUSPICION_QUOTA, 1), SUSPICION_COUNT);
    assert_int_equal(end_with(&s, 0, "a", SUSPICION_QUOTA, 1), SUSPICION_RETRY);
}

/* ---- other cases ---- */

PLAIN_CASE(test_suspicion_disconnects_unrelated_to_rows_are_ignored)
{
    struct suspicion s = {0};

    for (int i = 0; i < 10; i++) {
        assert_int_equal(
            end_with(&s, 0, "a", SUSPICION_NO_ROWS, 0), SUSPICION_NONE);
        assert_int_equal(
            end_with(&s, 1, "a", SUSPICION_NO_ROWS, 1), SUSPICION_NONE);
    }
    assert_int_equal(s.records[0].failures, 0);
    assert_int_equal(suspicion_isolates(&s), 0);
}

PLAIN_CASE(test_suspicion_rows_set_aside_are_counted_until_an_answer)
{
    struct suspicion s = {0};

    for (int i = 0; i < 9; i++)
        (void)die(&s, 0, i < 3 ? "a" : i < 6 ? "b" : "c", 0);
    assert_int_equal(s.set_aside, 3);
    postbag__suspicion_link_up(&s);
    assert_int_equal(s.set_aside, 3);
    postbag__suspicion_answered(&s, 1, 1);
    assert_int_equal(s.set_aside, 0);
}

/*
 * Tries all histories of eight connections without an answer.  No row becomes
 * dead, and none is set aside before its third disconnect alone.
 */
PLAIN_CASE(test_suspicion_silent_connection_never_dead_letters)
{
    static const char *const flights[] = {"", "a", "b", "ab"};

    for (unsigned history = 0; history < 65536; history++) {
        struct suspicion s = {0};
        int alone[2] = {0};

        for (int i = 0; i < 8; i++) {
            const char *rows = flights[history >> (2 * i) & 3];
            enum suspicion_verdict v = die(&s, 0, rows, 0);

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
