/* SPDX-License-Identifier: MIT */
/*
 * Detects when puts or PUBACKs arrive so fast that they are better handled in
 * groups.  Running a separate engine step for each write, commit and PUBACK would
 * cost as much CPU time as all other work together.  This module does no I/O.
 */
#ifndef POSTBAG_SRC_BURST_H
#define POSTBAG_SRC_BURST_H

#include <stdint.h>

/* During a burst, the engine thread ignores wake-ups for this long after a
 * step. */
enum { BURST_NAP_US = 4000 };

struct burst {
    int64_t since_us,
        newest; /* the time and the count when this interval began */
    int is_on;
};

/* Returns 1 during a burst.  `newest` is a running count of events, such as the seq
 * of the last row.  A burst is on if that count rose by more than one per
 * millisecond in the last complete measuring interval. */
int postbag__burst_is_on(struct burst *b, int64_t now_us, int64_t newest);

#endif
