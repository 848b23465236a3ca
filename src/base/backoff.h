/* SPDX-License-Identifier: MIT */
/* Pure functions that compute the delay before a retry. */
#ifndef POSTBAG_SRC_BACKOFF_H
#define POSTBAG_SRC_BACKOFF_H

#include <stdint.h>

/*
 * Returns the delay after `failures` failed attempts (1 or more).  The upper bound
 * is min(cap_ms, base_ms * 2^(failures - 1)).  The delay is random, to spread a
 * fleet's retries.  It is at least a tenth of the bound, so that no device retries
 * in a tight loop.  `random` is any 32 random bits.
 */
uint32_t postbag__backoff_ms(
    uint32_t failures, uint32_t base_ms, uint32_t cap_ms, uint32_t random);

/*
 * Returns how long to pause before trying a busy write lock again.  quiet_us is the
 * time since the last commit of any connection.  The pause is an eighth of that
 * time, but at least 2 ms and at most 250 ms.
 *
 * So while commits are frequent, the pause is short, to catch a moment at which the
 * lock is free.  During a long transaction, the pause grows, which saves wake-ups.
 * A long pause does no harm, because the transaction's commit wakes the engine.
 */
int64_t postbag__lock_pause_us(int64_t quiet_us);

#endif
