/* SPDX-License-Identifier: MIT */
/* The seed of a randomised test. */
#ifndef POSTBAG_TEST_SEED_H
#define POSTBAG_TEST_SEED_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

/* POSTBAG_SEED if it is set.  Otherwise a fixed seed, so that every run gives
 * the same result; only tests/run --prove explores new ones.  Prints it. */
static inline uint64_t test_seed(void)
{
    const char *given = getenv("POSTBAG_SEED");
    uint64_t seed = 1000003;

    if (given != NULL)
        seed = strtoull(given, NULL, 10);
    else if (getenv("POSTBAG_PROVE") != NULL)
        seed = (uint64_t)time(NULL) * 1000;
    (void)printf("POSTBAG_SEED=%" PRIu64 "\n", seed);
    return seed;
}

#endif
