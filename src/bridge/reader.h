/* SPDX-License-Identifier: MIT */
/*
 * Reads one broker, local or remote: stores its messages, waits for room for a
 * refused one, and acts on the end of its replay.  One thread steps it.
 */
#ifndef POSTBAG_SRC_BRIDGE_READER_H
#define POSTBAG_SRC_BRIDGE_READER_H

#include "bridge/intake.h"
#include "bridge/subscriptions.h"

struct reader {
    struct intake intake;
    const struct subscriptions *subscriptions;
    /* The link's thread reads these, and clears the first two for each
       connection. */
    atomic_int is_waiting; /* a refused message waits for free space */
    atomic_int has_room;   /* it fits now, so reconnect to get it again */
    atomic_int is_replay_over;

    int64_t room_check_us, pause_us, sweep_pause_us;
    struct throttle refusals;
};

int reader_open(
    struct reader *r, const struct subscriptions *s, int stays_connected);
/* Returns when to call again. */
int64_t reader_step(struct reader *r);

#endif
