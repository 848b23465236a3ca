/* SPDX-License-Identifier: MIT */
#include "base/burst.h"

#include "unit.h"

/* Simulates one second with a put every every_us.  Returns how many of the puts
 * were part of a burst. */
static int puts_in_burst(struct burst *b, int64_t every_us)
{
    int64_t from_us = b->since_us;
    int64_t newest = b->newest;
    int count = 0;

    for (int64_t us = every_us; us <= 1000000; us += every_us)
        count += postbag__burst_is_on(b, from_us + us, ++newest);
    return count;
}

PLAIN_CASE(test_more_than_a_thousand_puts_a_second_count_as_a_burst)
{
    struct burst b = {0};

    /* A damaged database can contain any seq. Even the lowest one must not cause an
     * overflow. */
    assert_false(postbag__burst_is_on(&b, 1000000, INT64_MIN));
    assert_false(postbag__burst_is_on(&b, 2000000, 0));
    assert_int_equal(puts_in_burst(&b, 1000), 0);
    assert_in_range(puts_in_burst(&b, 500), 1960, 2000);
    assert_in_range(puts_in_burst(&b, BURST_NAP_US), 0, 4);
}

PLAIN_CASE(test_burst_ends_with_the_first_put_after_a_pause)
{
    struct burst b = {0};

    assert_true(puts_in_burst(&b, 100) > 0);
    assert_int_equal(puts_in_burst(&b, 1000000), 0);
}

int main(void)
{
    return run_cases();
}
