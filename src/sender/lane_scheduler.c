/* SPDX-License-Identifier: MIT */
/* See lane_scheduler.h. */
#include "sender/lane_scheduler.h"

static int waits(unsigned waiting, int lane)
{
    return (waiting >> lane & 1u) != 0;
}

int postbag__lane_scheduler_pick(
    const struct lane_scheduler *c, unsigned waiting)
{
    int highest = POSTBAG__LANES - 1;

    while (highest > 0 && !waits(waiting, highest))
        highest--;
    /* Pick the lowest waiting lane that has been overtaken often enough to be
     * owed a send.  If there is none, pick the highest waiting lane.  Only sends
     * of higher lanes count as overtaking. */
    for (int i = 0; i < highest; i++)
        if (waits(waiting, i) && c->overtaken[i] + 1 >= c->share)
            return i;
    return highest;
}

void postbag__lane_scheduler_note_sent(
    struct lane_scheduler *c, int lane, unsigned waiting)
{
    c->overtaken[lane] = 0;
    for (int i = 0; i < lane; i++)
        if (waits(waiting, i) && c->overtaken[i] + 1 < c->share)
            c->overtaken[i]++;
}
