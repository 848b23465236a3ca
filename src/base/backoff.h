/* SPDX-License-Identifier: MIT */
/* How long to wait before the next try; pure. */
#ifndef POSTBAG_SRC_BACKOFF_H
#define POSTBAG_SRC_BACKOFF_H

#include <stdint.h>

/*
 * The delay before the next try after `failures` (1 = the first) failed ones:
 * a random part of min(cap, base * 2^(failures - 1)), at least a tenth of it,
 * so that a fleet spreads but nobody spins.  random is any 32 random bits.
 */
uint32_t postbag__backoff_ms(
    uint32_t failures, uint32_t base_ms, uint32_t cap_ms, uint32_t random);

/*
 * The pause before a write lock that was refused is asked for again, when the
 * last commit of anybody is quiet_us ago.  A lock that changes hands is soon
 * free for an instant (2 ms); one that is kept is not worth the wake-ups (an
 * eighth of that time, up to 250 ms), and its commit wakes us.
 */
int64_t postbag__lock_pause_us(int64_t quiet_us);

#endif
