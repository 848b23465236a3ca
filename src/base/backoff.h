/* SPDX-License-Identifier: MIT */
/* Pure functions that compute the delay before a retry. */
#ifndef POSTBAG_SRC_BACKOFF_H
#define POSTBAG_SRC_BACKOFF_H

#include <stdint.h>

/*
 * The delay after `failures` failed attempts, counted from 1.  It is a random
 * part of min(cap, base * 2^(failures - 1)), which spreads a fleet's retries.
 * It is at least a tenth of that, so that no device retries in a tight loop.
 * `random` is any 32 random bits.
 */
uint32_t postbag__backoff_ms(
    uint32_t failures, uint32_t base_ms, uint32_t cap_ms, uint32_t random);

/*
 * The pause before a busy write lock is tried again.  quiet_us is the time
 * since the last commit of any connection.  The pause is an eighth of that,
 * between 2 ms and 250 ms.  While commits are frequent, the lock will soon be
 * free for an instant.  During a long transaction, polling would waste
 * wake-ups, and the commit wakes the engine anyway.
 */
int64_t postbag__lock_pause_us(int64_t quiet_us);

#endif
