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
    /* The time and the event count at the start of the current measuring
     * interval. */
    int64_t since_us, newest;
    int is_on;
};

/* Returns 1 during a burst.  The parameter `newest` is a running count of events,
 * such as the seq of the last row.  A burst means more than one event per
 * millisecond, averaged over the last complete measuring interval. */
int postbag__burst_is_on(struct burst *b, int64_t now_us, int64_t newest);

#endif
