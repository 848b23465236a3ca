/* SPDX-License-Identifier: MIT */
/*
 * An episode is one simulated run of a device, determined entirely by its seed.
 * It draws its parameters, runs with random faults, and then stops all faults.
 * After that, every message must be sent and every command must be finished.
 */
#ifndef POSTBAG_SIM_EPISODE_H
#define POSTBAG_SIM_EPISODE_H

#include "world.h"

/* A function that adjusts an episode's random parameters for one test. Pass NULL
 * to leave them as they are. */
typedef void (*episode_tune)(struct params *p, struct rng *rng);

/* Makes the broker's ACL deny some topics during the episode. In most episodes it
 * also unsets max_attempts and the held_max_* limits. */
void episode_tune_acl(struct params *p, struct rng *rng);

/* The totals of one or more episodes. */
struct tally {
    uint64_t episodes, steps, messages, publishes, commands;
    uint64_t committed_messages, sent_before_healed, waited_before_healed;
    /* The longest time that messages on allowed topics waited while the ACL was
     * wrong, counted from the end of all other faults. The index is an enum
     * acl_denial_mode. */
    int64_t allowed_wait_s[ACL_DENIAL_MODES];
    uint64_t count[SIM_EVENTS];
    /* A hash of the last episode's trace. Two runs of one seed must give the same
     * hash. */
    uint64_t hash;
    char violation[400];
};

/* Installs the simulated disk. Call it before the first episode. */
void episode_install(void);
/* Runs one episode and adds its counts to the tally. The first violated
 * invariant is described in tally->violation. */
void episode_run(uint64_t seed, episode_tune tune, struct tally *tally);

#endif
