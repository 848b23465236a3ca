/* SPDX-License-Identifier: MIT */
/*
 * May bulk be sent now?  By what the firmware said, while that lasts;
 * else by the times of day of option bulk_hours.  Pure; the engine's thread,
 * but for postbag__schedule_overrule.
 */
#ifndef POSTBAG_SRC_SCHEDULE_H
#define POSTBAG_SRC_SCHEDULE_H

#include <stdatomic.h>

#include "postbag/postbag.h"

enum { SCHEDULE_SPANS = 8 };

struct schedule {
    struct {
        int from, minutes; /* from: minute of the day */
    } spans[SCHEDULE_SPANS];
    int count;
    int is_always;
    atomic_uint word; /* of the firmware, not taken yet; 0: none */
    int is_allowed;   /* as it said ... */
    int64_t until_us; /* ... for so long */
};

/* Into one that is all zeros.  OK or EINVAL. */
POSTBAG_CHECK int postbag__schedule_read(
    struct schedule *s, const char *hours, struct postbag_fault *why);
/* As postbag_allow_bulk.  Any thread. */
void postbag__schedule_overrule(
    struct schedule *s, int is_allowed, uint32_t for_s);
int postbag__schedule_is_open(
    struct schedule *s, int64_t now_us, int64_t wall_ms);
/* The same for any time, without taking a new postbag_allow_bulk. */
int postbag__schedule_allows(
    const struct schedule *s, int64_t now_us, int64_t wall_ms);

#endif
