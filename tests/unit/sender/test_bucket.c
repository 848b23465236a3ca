/* SPDX-License-Identifier: MIT */
/*
 * Tests the token bucket: its rate, its burst size, and that rounding neither
 * adds nor loses tokens.
 */
#include "sender/bucket.h"
#include "unit.h"

static const int64_t second = 1000 * 1000;

static struct bucket b;

/*
 * Takes each token as soon as it is available, until end_us.  Returns the
 * count.
 */
static int64_t take_all(int64_t from_us, int64_t end_us)
{
    int64_t taken = 0;

    for (;;) {
        int64_t at = postbag__bucket_ready_us(&b, 1);

        if (at < from_us)
            at = from_us;
        if (at >= end_us)
            return taken;
        postbag__bucket_take(&b, 1, at);
        taken++;
    }
}

PLAIN_CASE(test_bucket_without_a_rate_is_never_empty)
{
    postbag__bucket_init(&b, 0, 500);
    for (int i = 0; i < 1000; i++)
        postbag__bucket_take(&b, UINT32_MAX, 500);
    assert_true(postbag__bucket_ready_us(&b, UINT32_MAX) <= 0);
}

PLAIN_CASE(test_bucket_starts_empty)
{
    postbag__bucket_init(&b, 40, 500);
    assert_int_equal(postbag__bucket_ready_us(&b, 1), 500 + 25000);
}

/* After an idle hour, the bucket grants one burst of tokens at once. A burst has as
 * many tokens as the rate gives in 1/8 second, but at least one. After the burst,
 * the bucket grants tokens at the configured rate. */
PLAIN_CASE(test_idle_bucket_grants_one_burst_and_then_only_the_rate)
{
    static const uint32_t rates[] = {1, 3, 7, 8, 9, 40, 1000, 333333};

    for (size_t i = 0; i < sizeof(rates) / sizeof(rates[0]); i++) {
        int64_t burst = rates[i] < 16 ? 1 : rates[i] / 8;
        int64_t hour = 3600 * second;

        postbag__bucket_init(&b, rates[i], 0);
        assert_int_equal(take_all(hour, hour + 1), burst);
        assert_int_equal(take_all(hour, hour + second), rates[i] - 1);
        assert_int_equal(take_all(hour, hour + 2 * second), rates[i]);
    }
}

PLAIN_CASE(test_bucket_grants_exactly_its_rate_over_a_day)
{
    postbag__bucket_init(&b, 31, 0);
    assert_int_equal(take_all(0, 86400 * second + 1), 31 * 86400);
}

/*
 * A caller, such as a busy engine, may take its tokens late. The bucket saves them
 * meanwhile, up to the burst size.
 */
PLAIN_CASE(test_bucket_keeps_tokens_that_the_caller_takes_late)
{
    int64_t taken = 0;

    postbag__bucket_init(&b, 40, 0);
    for (int64_t now = 0; now <= 100 * second; now += 77777)
        while (postbag__bucket_ready_us(&b, 1) <= now) {
            postbag__bucket_take(&b, 1, now);
            taken++;
        }
    assert_in_range(taken, 3995, 4000);
}

PLAIN_CASE(test_full_bucket_grants_a_request_larger_than_its_capacity)
{
    postbag__bucket_init(&b, 800, 0);
    /* No request waits longer than it takes to fill the bucket: 1/8 second. */
    assert_int_equal(postbag__bucket_ready_us(&b, 60), 75000);
    assert_int_equal(postbag__bucket_ready_us(&b, 5000), 125000);
    postbag__bucket_take(&b, 5000, 125000);
    /* The bucket had 100 tokens, so taking 5000 left a debt of 4900. The next
     * request must wait until that debt is repaid. */
    assert_int_equal(
        postbag__bucket_ready_us(&b, 100), 125000 + 5000 * second / 800);
    assert_int_equal(
        postbag__bucket_ready_us(&b, 1), 125000 + 4901 * second / 800);
}

PLAIN_CASE(
    test_bucket_arithmetic_does_not_overflow_with_extreme_times_and_amounts)
{
    postbag__bucket_init(&b, UINT32_MAX, 0);
    assert_true(postbag__bucket_ready_us(&b, UINT32_MAX) <= second);
    postbag__bucket_take(&b, UINT32_MAX, INT64_MAX / 2);
    assert_int_equal(
        postbag__bucket_ready_us(&b, UINT32_MAX), INT64_MAX / 2 + second);

    postbag__bucket_init(&b, 1, 0);
    postbag__bucket_take(&b, UINT32_MAX, 10 * second);
    assert_int_equal(
        postbag__bucket_ready_us(&b, 1), 10 * second + UINT32_MAX * second);
}

PLAIN_CASE(test_bucket_gains_no_tokens_while_the_clock_stands_still)
{
    postbag__bucket_init(&b, 1000, 5 * second);
    postbag__bucket_take(&b, 1, 5 * second);
    postbag__bucket_take(&b, 1, 4 * second);
    assert_int_equal(postbag__bucket_ready_us(&b, 1), 5 * second + 3000);
}

int main(void)
{
    return run_cases();
}
