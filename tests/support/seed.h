/* SPDX-License-Identifier: MIT */
/* The seed of a randomised test. */
#ifndef POSTBAG_TEST_SEED_H
#define POSTBAG_TEST_SEED_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/*
 * Returns the first seed for a test's series of random trials. That is `fixed`,
 * so that every run gives the same result, unless tests/run --search has set
 * POSTBAG_FIRST_SEED.
 */
static inline uint64_t test_first_seed(uint64_t fixed)
{
    const char *fresh = getenv("POSTBAG_FIRST_SEED");

    return fresh != NULL ? strtoull(fresh, NULL, 10) : fixed;
}

/* Prints and returns the seed for a random test: POSTBAG_SEED if that is set, or
 * else the result of test_first_seed. */
static inline uint64_t test_seed(void)
{
    const char *given = getenv("POSTBAG_SEED");
    uint64_t seed =
        given != NULL ? strtoull(given, NULL, 10) : test_first_seed(1000003);

    (void)printf("POSTBAG_SEED=%" PRIu64 "\n", seed);
    (void)fflush(stdout);
    return seed;
}

#endif
