/* SPDX-License-Identifier: MIT */
/*
 * Lets a test report its results to tests/prove/proof.py, which builds a table of
 * the tested faults from the printed lines.
 *
 * The argument `row` names a row of that table, such as "F11_put". The file
 * tests/prove/rows lists and describes all rows.
 */
#ifndef POSTBAG_TESTS_PROOF_H
#define POSTBAG_TESTS_PROOF_H

#include <inttypes.h>
#include <stdint.h>
#include <stdio.h>

/*
 * Prints the number of independent trials that passed, and their range of seeds,
 * for this row of the table of tested faults. Pass 0 for both seeds if the test
 * is not random. Call it only after all trials have passed.
 */
static inline void proof_say(
    const char *row, uint64_t trials, uint64_t first_seed, uint64_t last_seed)
{
    (void)printf("proof: %s trials=%" PRIu64 " seeds=%" PRIu64 "..%" PRIu64
                 "\n",
        row, trials, first_seed, last_seed);
    (void)fflush(stdout);
}

/*
 * Prints the result of a negative control: the test detected a deliberate bug,
 * called `name`, in `hits` of the trials. The caller must fail the test if
 * `hits` is 0.
 */
static inline void proof_control(
    const char *row, const char *name, uint64_t hits, uint64_t trials)
{
    (void)printf("control: %s %s hits=%" PRIu64 " trials=%" PRIu64 "\n", row,
        name, hits, trials);
    (void)fflush(stdout);
}

#endif
