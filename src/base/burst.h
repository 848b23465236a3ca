/* SPDX-License-Identifier: MIT */
/*
 * Do puts, or PUBACKs, come so fast that they are better taken
 * several at once?  A step for each write, each commit and each PUBACK takes as
 * much of the CPU as all the rest.  Pure.
 */
#ifndef POSTBAG_SRC_BURST_H
#define POSTBAG_SRC_BURST_H

#include <stdint.h>

/* In a burst the engine's thread hears nothing for so long after a step. */
enum { BURST_NAP_US = 4000 };

struct burst {
    int64_t since_us, newest; /* when the count began, and where */
    int is_on;
};

/* newest: a count, as the seq of the last row.  1: of late it grew by more than
 * one each millisecond. */
int postbag__burst_is_on(struct burst *b, int64_t now_us, int64_t newest);

#endif
