/* SPDX-License-Identifier: MIT */
/*
 * Chooses the lane that sends next.  This module does no I/O.
 *
 * Normally the highest waiting lane sends.  But a lower lane must not starve, so it
 * gets a turn after higher lanes have sent `share` - 1 times while it waited.  For
 * example, if `share` is 8 and all lanes wait, bulk gets 1 send in 8.  Lane 1 gets
 * 1 in 8 of the remaining sends, and so on upwards.
 */
#ifndef POSTBAG_SRC_LANE_SCHEDULER_H
#define POSTBAG_SRC_LANE_SCHEDULER_H

#include <stdint.h>

#include "outbox/lane.h"

struct lane_scheduler {
    uint32_t share;
    /* For each lane, how often higher lanes have overtaken it since its last
     * send.  When the count reaches `share` - 1, the lane is owed a turn. */
    uint32_t overtaken[POSTBAG__LANES];
};

/* Returns the lane that sends next.  Bit i of `waiting` is set if lane i has a row
 * to send.  At least one bit must be set. */
int postbag__lane_scheduler_pick(
    const struct lane_scheduler *c, unsigned waiting);
/* Records that `lane` has sent.  `waiting` is the same as for the pick. */
void postbag__lane_scheduler_note_sent(
    struct lane_scheduler *c, int lane, unsigned waiting);

#endif
