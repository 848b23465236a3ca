/* SPDX-License-Identifier: MIT */
/*
 * Tests the limit on held rows: how much of it bulk and urgent rows may use, and
 * when the relay reports that the limit is reached.
 */
#include "sender/held_limit.h"

#include "unit.h"

static const struct held_limit all = {.max_rows = 80, .max_bytes = 8000};

PLAIN_CASE(test_last_eighth_of_the_held_limit_is_kept_for_urgent_rows)
{
    assert_true(postbag__held_limit_allows(&all, 69, 6999, 1));
    assert_false(postbag__held_limit_allows(&all, 70, 0, 1));
    assert_false(postbag__held_limit_allows(&all, 0, 7000, 1));
    assert_true(postbag__held_limit_allows(&all, 79, 7999, 0));
    assert_false(postbag__held_limit_allows(&all, 80, 0, 0));
    assert_false(postbag__held_limit_allows(&all, 0, 8000, 0));
}

PLAIN_CASE(test_held_limit_of_one_allows_one_row)
{
    const struct held_limit one = {.max_rows = 1, .max_bytes = 1};

    for (int is_bulk = 0; is_bulk < 2; is_bulk++) {
        assert_true(postbag__held_limit_allows(&one, 0, 0, is_bulk));
        assert_false(postbag__held_limit_allows(&one, 1, 0, is_bulk));
    }
}

/* The limit counts as reached until an eighth of it is free again.  This prevents a
 * flood of log lines when the usage hovers around the limit. */
PLAIN_CASE(
    test_held_limit_stays_reached_until_the_held_queue_shrinks_by_an_eighth)
{
    static const struct {
        int64_t rows, bytes;
        int is_told, is_reached;
    } steps[] = {
        {69, 6999, 0, 0},
        {70, 100, 1, 1},
        {69, 100, 0, 1},
        {75, 100, 0, 1},
        {60, 100, 0, 1},
        {59, 5999, 1, 0},
        {69, 100, 0, 0},
        {1, 7000, 1, 1},
        {1, 6000, 0, 1},
        {0, 0, 1, 0},
    };
    struct held_limit b = all;

    for (size_t i = 0; i < COUNT(steps); i++) {
        assert_int_equal(
            postbag__held_limit_watch(&b, steps[i].rows, steps[i].bytes),
            steps[i].is_told);
        assert_int_equal(b.is_reached, steps[i].is_reached);
    }
}

PLAIN_CASE(test_largest_held_limits_do_not_overflow)
{
    const struct held_limit most = {
        .max_rows = UINT32_MAX, .max_bytes = UINT32_MAX};

    assert_true(postbag__held_limit_allows(&most, 1000000, 4000000000 - 1, 0));
    assert_false(postbag__held_limit_allows(&most, 0, INT64_MAX / 8, 0));
}

int main(void)
{
    return run_cases();
}
