/* SPDX-License-Identifier: MIT */
/* The two ways in which the user can suspend sending:
 * - `postbag pause` stops every lane.  The health message is still sent.
 * - Bulk is sent only during the *bulk window* (bulk_hours, postbag_allow_bulk). */
#ifndef POSTBAG_SRC_SENDER_PAUSES_H
#define POSTBAG_SRC_SENDER_PAUSES_H

#include "sender/context.h"
#include "sender/schedule.h"

struct pauses {
    struct sender_context *ctx;
    struct schedule schedule;
    int is_paused; /* `postbag pause` was in effect at the last read */
    /* Set if is_paused is set, or if the pause state could not be read.  Nothing is
     * sent in either case. */
    int may_be_paused;
    int bulk_waits; /* bulk may not be sent at this time, so lane 0 waits */
};

POSTBAG_CHECK int postbag__pauses_refresh(struct pauses *p);
/* Updates bulk_waits.  Returns 1 if a period in which bulk may be sent has just
 * begun or ended.  This function is called every poll_ms.  The schedule therefore
 * needs no timer of its own, and adapts if the wall clock jumps. */
int postbag__pauses_follow_schedule(struct pauses *p, int64_t now_us);

#endif
