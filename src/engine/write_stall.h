/* SPDX-License-Identifier: MIT */
/*
 * Decides when writes have been failing for long enough to report a stall.  A
 * single failure is normal.  Every commit of another program locks the database
 * briefly, and on a full disk some writes fail while others succeed.  This
 * module does no I/O.
 */
#ifndef POSTBAG_SRC_WRITE_STALL_H
#define POSTBAG_SRC_WRITE_STALL_H

#include <stdint.h>

struct write_stall {
    int err; /* the result of the last write */
    int is_reported;
    int64_t since_us;
    int64_t quiet_us; /* earliest time for the next report */
};

enum write_stall_change {
    WRITE_STALL_SAME,
    WRITE_STALL_BEGAN,
    WRITE_STALL_OVER
};

/* Call it after each step, with the step's result and whether the step committed
 * anything.  Returns whether a stall has begun or ended.  Errors other than EBUSY,
 * ENOSPC and EIO change nothing. */
enum write_stall_change postbag__write_stall_note(
    struct write_stall *s, int64_t now_us, int err, int wrote);

/* Returns the cause of the reported stall: "locked", "full" or "failing".
 * Returns "" if no stall is reported. */
const char *postbag__write_stall_name(const struct write_stall *s);

#endif
