/* SPDX-License-Identifier: MIT */
/*
 * Chooses the lane that sends next: the highest that waits, but a waiting lane
 * gets at least one of every `share` sends of itself and higher lanes.  So bulk
 * gets 1 of 8, lane 1 gets 1 of 8 of the rest, and so on upwards.  Pure.
 */
#ifndef POSTBAG_SRC_LANE_SCHEDULER_H
#define POSTBAG_SRC_LANE_SCHEDULER_H

#include <stdint.h>

#include "outbox/lane.h"

struct lane_scheduler {
    uint32_t share;
    /* Sends of higher lanes, while this one waited, since its own last. */
    uint32_t overtaken[POSTBAG__LANES];
};

/* waiting: bit i for lane i; not 0. */
int postbag__lane_scheduler_pick(
    const struct lane_scheduler *c, unsigned waiting);
/* That lane has sent; the others still wait as they did. */
void postbag__lane_scheduler_note_sent(
    struct lane_scheduler *c, int lane, unsigned waiting);

#endif
