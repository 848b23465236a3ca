/* SPDX-License-Identifier: MIT */
/* The user's reasons not to send: `postbag pause` and the bulk window. */
#ifndef POSTBAG_SRC_SENDER_PAUSES_H
#define POSTBAG_SRC_SENDER_PAUSES_H

#include "sender/context.h"
#include "sender/schedule.h"

struct pauses {
    struct sender_context *ctx;
    struct schedule schedule;
    int is_paused;     /* as last read */
    int may_be_paused; /* paused, or the last read failed */
    int bulk_waits;    /* the bulk window is closed: lane 0 sends nothing */
};

POSTBAG_CHECK int postbag__pauses_refresh(struct pauses *p);
/* Returns 1 if the bulk window opened or closed.  There is no deadline: a step
 * runs every poll_ms, so a jump of the wall clock needs no handling. */
int postbag__pauses_follow_schedule(struct pauses *p, int64_t now_us);

#endif
