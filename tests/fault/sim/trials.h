/* SPDX-License-Identifier: MIT */
/*
 * Runs a series of similar episodes as one test case. The first violated
 * invariant fails the test and prints the command that replays the episode. Add
 * POSTBAG_SIM_TRACE=1 to that command to print every event.
 */
#ifndef POSTBAG_SIM_TRIALS_H
#define POSTBAG_SIM_TRIALS_H

#include "episode.h"

struct trials {
    const char *test; /* the test's name, for the replay command */
    /* The name of this test's row in the report of tests/prove. May be NULL. */
    const char *row;
    episode_tune tune;
    uint64_t first_seed;
    uint64_t episodes; /* the number of episodes in a default run */
    /* The events that this test is meant to provoke. The test fails unless at least
     * one of them occurs. The list ends with the value SIM_EVENTS. */
    enum sim_event marks[5];
};

/* Runs the episodes. To check that they are reproducible, every eighth episode runs
 * twice and must give the same trace both times. */
struct tally trials_run(const struct trials *t);
/* Runs a negative control: at least one episode must violate the invariant that
 * is named `rule`. */
void trials_must_fail(
    const struct trials *t, const char *control, const char *rule);
/* If argv[1] names a test, makes cmocka run only that test. The command that
 * replays an episode relies on this. */
void trials_filter(int argc, char **argv);

#endif
