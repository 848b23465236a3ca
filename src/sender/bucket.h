/* SPDX-License-Identifier: MIT */
/*
 * A token bucket, which limits the rate of sending.  This module does no I/O.
 *
 * - The bucket holds an eighth of a second's tokens, and at least one.  That
 *   capacity is the largest burst after a pause.  So in any second, at most `rate`
 *   tokens plus the capacity are taken.
 * - It starts empty, so a restart causes no burst.
 * - It may go into debt, so that a message can be sent even if it needs more tokens
 *   than the bucket holds.
 * - It counts in millionths of a token, so that rounding errors do not add up.
 */
#ifndef POSTBAG_SRC_BUCKET_H
#define POSTBAG_SRC_BUCKET_H

#include <stdint.h>

struct bucket {
    uint32_t rate;    /* tokens per second; 0 means no limit */
    int64_t level;    /* millionths of a token; negative for a debt */
    int64_t since_us; /* when level was computed */
};

/* The bucket starts empty, so that a restart does not allow an extra burst. */
void postbag__bucket_init(struct bucket *b, uint32_t rate, int64_t now_us);
/* Returns the earliest time at which `tokens` tokens may be taken.  If `tokens`
 * exceeds the bucket's capacity, returns the time at which the bucket is full.
 * Taking the tokens then leaves a debt. */
int64_t postbag__bucket_ready_us(const struct bucket *b, uint32_t tokens);
/* Takes the tokens, even if that leaves a debt. */
void postbag__bucket_take(struct bucket *b, uint32_t tokens, int64_t now_us);

#endif
