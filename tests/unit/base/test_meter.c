/* SPDX-License-Identifier: MIT */
/* Tests histograms that one thread or several threads update. */
#include "base/meter.h"

#include <pthread.h>

#include "unit.h"

static const int64_t week_ms = 604800000;

static struct postbag_histogram read_one(const struct meter *m)
{
    struct postbag_stats s;

    postbag__meter_read(m, &s);
    return s.put_to_puback;
}

PLAIN_CASE(test_histogram_bucket_includes_its_upper_bound)
{
    static const uint32_t expected[POSTBAG_BUCKETS] = {2, 1, [10] = 1, 1};
    const int64_t took[] = {-3, 5, 6, week_ms, week_ms + 1};
    static struct meter m;
    struct postbag_histogram h;

    for (size_t i = 0; i < COUNT(took); i++)
        postbag__meter_observe(&m.put_to_puback, took[i]);
    h = read_one(&m);
    assert_memory_equal(h.buckets, expected, sizeof(expected));
    assert_int_equal(h.sum_ms, 2 * week_ms + 12);
}

static void *observe_many(void *m)
{
    for (int i = 0; i < 10000; i++)
        postbag__meter_observe(
            &((struct meter *)m)->put_to_puback, 9 * week_ms);
    return NULL;
}

PLAIN_CASE(test_histogram_sum_above_32_bits_is_exact_when_two_threads_add_to_it)
{
    static struct meter m;
    pthread_t other;

    assert_int_equal(pthread_create(&other, NULL, observe_many, &m), 0);
    (void)observe_many(&m);
    assert_int_equal(pthread_join(other, NULL), 0);
    assert_true(read_one(&m).sum_ms == (uint64_t)week_ms * 9 * 20000);
}

int main(void)
{
    return run_cases();
}
