/* SPDX-License-Identifier: MIT */
/*
 * One deadline for all waits of a process that has been told to exit.
 *
 * A stop has many steps, and each may wait for the same write lock.  Their own limits
 * would add up to more than a service manager allows.  Only `postbag relay` sets this
 * deadline, because the library does not own an application's process.
 */
#ifndef POSTBAG_SRC_EXIT_LIMIT_H
#define POSTBAG_SRC_EXIT_LIMIT_H

#include <stdint.h>

/* When each kind of wait ends, counted from the request to exit.  The wait for PUBACKs
 * ends first, which leaves time to save the cursor.  The wait to store a program's
 * result ends last, because the program would otherwise run again. */
enum exit_limit {
    EXIT_PUBACKS_MS = 5000,
    EXIT_LOCKS_MS = 6000,
    EXIT_RESULTS_MS = 14000
};

/* Any thread may call `age_ms`, which returns the time since the request to exit, or 0
 * if there is none. */
void postbag__exit_watch(uint32_t (*age_ms)(void));
int postbag__exit_is_past(enum exit_limit limit);

#endif
