/* SPDX-License-Identifier: MIT */
/* The seeded random number generator (SplitMix64). All randomness in an episode
 * derives from one seed, so that the episode can be replayed. */
#ifndef POSTBAG_SIM_RNG_H
#define POSTBAG_SIM_RNG_H

#include <stddef.h>
#include <stdint.h>

struct rng {
    uint64_t state;
};

static inline uint64_t rng_next(struct rng *l)
{
    uint64_t x = l->state += UINT64_C(0x9e3779b97f4a7c15);

    x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
    return x ^ x >> 31;
}

/* Returns a number from 0 to n - 1. */
static inline uint32_t rng_below(struct rng *l, uint32_t n)
{
    return (uint32_t)(rng_next(l) >> 32) % n;
}

/* Returns a number from low to high, inclusive. */
static inline int64_t rng_between(struct rng *l, int64_t low, int64_t high)
{
    return low + (int64_t)(rng_next(l) % (uint64_t)(high - low + 1));
}

/* Returns 1 with a probability of permille / 1000. */
static inline int rng_chance(struct rng *l, uint32_t permille)
{
    return permille != 0 && rng_below(l, 1000) < permille;
}

static inline void rng_fill(struct rng *l, void *buf, size_t len)
{
    uint8_t *out = buf;

    while (len-- > 0)
        *out++ = (uint8_t)(rng_next(l) >> 56);
}

#endif
