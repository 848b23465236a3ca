/* SPDX-License-Identifier: MIT */
/* The seed of a randomised test. */
#ifndef POSTBAG_TEST_SEED_H
#define POSTBAG_TEST_SEED_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/*
 * Returns the first seed of a test's series. It is fixed, so that every run
 * gives the same result. Only tests/run --search changes it.
 */
static inline uint64_t test_first_seed(uint64_t fixed)
{
    const char *fresh = getenv("POSTBAG_FIRST_SEED");

    return fresh != NULL ? strtoull(fresh, NULL, 10) : fixed;
}

/* Prints and returns POSTBAG_SEED if it is set, or else the first seed. */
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
