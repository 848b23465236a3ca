/* SPDX-License-Identifier: MIT */
#include "engine/write_stall.h"

#include "postbag/postbag.h"
#include "unit.h"

enum { SECOND = 1000 * 1000 };

PLAIN_CASE(
    test_one_stall_is_reported_when_the_database_stays_locked_for_5_seconds)
{
    struct write_stall s = {0};
    int64_t t = 100 * SECOND;

    for (int i = 0; i < 50; i++)
        assert_int_equal(postbag__write_stall_note(
                             &s, t + i * SECOND / 10, POSTBAG_EBUSY, 0),
            WRITE_STALL_SAME);
    assert_string_equal(postbag__write_stall_name(&s), "");
    t += 5 * SECOND;
    assert_int_equal(
        postbag__write_stall_note(&s, t, POSTBAG_EBUSY, 0), WRITE_STALL_BEGAN);
    assert_string_equal(postbag__write_stall_name(&s), "locked");
    assert_int_equal(
        postbag__write_stall_note(&s, t + 60 * SECOND, POSTBAG_EBUSY, 0),
        WRITE_STALL_SAME);
}

PLAIN_CASE(test_briefly_locked_database_is_not_reported_as_a_stall)
{
    struct write_stall s = {0};

    for (int i = 0; i < 100; i++) {
        assert_int_equal(
            postbag__write_stall_note(&s, i * SECOND, POSTBAG_EBUSY, 0),
            WRITE_STALL_SAME);
        assert_int_equal(
            postbag__write_stall_note(&s, i * SECOND + 1, POSTBAG_OK, 1),
            WRITE_STALL_SAME);
    }
}

/* A step that had nothing to write does not end the stall. */
PLAIN_CASE(test_stall_ends_only_with_a_successful_commit)
{
    struct write_stall s = {0};

    assert_int_equal(
        postbag__write_stall_note(&s, 1, POSTBAG_ENOSPC, 0), WRITE_STALL_SAME);
    assert_int_equal(postbag__write_stall_note(&s, SECOND, POSTBAG_ENOSPC, 0),
        WRITE_STALL_SAME);
    assert_int_equal(
        postbag__write_stall_note(&s, SECOND + 1, POSTBAG_ENOSPC, 0),
        WRITE_STALL_BEGAN);
    assert_string_equal(postbag__write_stall_name(&s), "full");
    assert_int_equal(
        postbag__write_stall_note(&s, SECOND, POSTBAG_OK, 0), WRITE_STALL_SAME);
    assert_int_equal(postbag__write_stall_note(&s, SECOND, POSTBAG_EFENCED, 1),
        WRITE_STALL_SAME);
    /* The step committed something, but another write failed. */
    assert_int_equal(postbag__write_stall_note(&s, SECOND, POSTBAG_ENOSPC, 1),
        WRITE_STALL_SAME);
    assert_string_equal(postbag__write_stall_name(&s), "full");
    assert_int_equal(
        postbag__write_stall_note(&s, SECOND, POSTBAG_OK, 1), WRITE_STALL_OVER);
    assert_string_equal(postbag__write_stall_name(&s), "");
    assert_int_equal(
        postbag__write_stall_note(&s, SECOND, POSTBAG_OK, 1), WRITE_STALL_SAME);
}

PLAIN_CASE(test_recurring_stalls_are_reported_at_a_limited_rate)
{
    struct write_stall s = {0};
    int told = 0;

    for (int i = 0; i < 60; i++) {
        int64_t t = (int64_t)i * 2 * SECOND;

        for (int half = 0; half < 3; half++)
            told += postbag__write_stall_note(&s, t + half * SECOND / 2,
                        POSTBAG_EIO, 0) == WRITE_STALL_BEGAN;
        assert_string_equal(
            postbag__write_stall_name(&s), s.is_reported ? "failing" : "");
        (void)postbag__write_stall_note(&s, t + SECOND + 1, POSTBAG_OK, 1);
    }
    /* 60 stalls in two minutes cause about ten reports. */
    assert_in_range(told, 8, 13);
}

int main(void)
{
    return run_cases();
}
