/* SPDX-License-Identifier: MIT */
/* The user's reasons not to send: `postbag pause`, and the *bulk window*, which
 * is the time in which bulk may be sent (bulk_hours, postbag_allow_bulk). */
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
/* Updates bulk_waits.  Returns 1 if the time in which bulk may be sent has just
 * begun or ended.  This is called every poll_ms, so the schedule needs no timer
 * of its own, and follows a jump of the wall clock. */
int postbag__pauses_follow_schedule(struct pauses *p, int64_t now_us);

#endif
