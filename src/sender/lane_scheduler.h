/* SPDX-License-Identifier: MIT */
/*
 * Chooses the lane that sends next.  Normally that is the highest waiting lane.
 * But a lower lane that waits is guaranteed one in every `share` sends, counting
 * its own sends and those of higher lanes.  With a share of 8, bulk gets 1 send
 * in 8, lane 1 gets 1 in 8 of the remaining sends, and so on upwards.  This
 * module does no I/O.
 */
#ifndef POSTBAG_SRC_LANE_SCHEDULER_H
#define POSTBAG_SRC_LANE_SCHEDULER_H

#include <stdint.h>

#include "outbox/lane.h"

struct lane_scheduler {
    uint32_t share;
    /* How often higher lanes have sent while this one waited, since its last
       send. */
    uint32_t overtaken[POSTBAG__LANES];
};

/* Bit i of `waiting` is set if lane i has a row to send.  At least one must be
 * set. */
int postbag__lane_scheduler_pick(
    const struct lane_scheduler *c, unsigned waiting);
/* Records that `lane` has sent.  `waiting` is the same as for the pick. */
void postbag__lane_scheduler_note_sent(
    struct lane_scheduler *c, int lane, unsigned waiting);

#endif
