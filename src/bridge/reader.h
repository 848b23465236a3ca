/* SPDX-License-Identifier: MIT */
/*
 * A reader stores the messages that arrive from one broker, local or remote.  If a
 * message does not fit, the reader waits for room, and then asks for a reconnect so
 * that the broker sends the message again.
 *
 * The reader also records when the broker has finished sending its retained values
 * after a SUBSCRIBE.  Only one thread calls reader_step.
 */
#ifndef POSTBAG_SRC_BRIDGE_READER_H
#define POSTBAG_SRC_BRIDGE_READER_H

#include "bridge/intake.h"
#include "bridge/subscriptions.h"

struct reader {
    struct intake intake;
    const struct subscriptions *subscriptions;
    /* The connection's thread reads the three flags below.  It clears is_waiting
     * and has_room for each new connection. */
    atomic_int is_waiting; /* a message could not be stored, and awaits space */
    /* Set once there is room for the message that could not be stored.  The
     * connection's thread then reconnects, so that the broker sends it again. */
    atomic_int has_room;
    atomic_int is_replay_over;

    int64_t room_check_us, pause_us, sweep_pause_us;
    struct throttle refusals;
};

int reader_open(
    struct reader *r, const struct subscriptions *s, int stays_connected);
/* Stores the queued messages that are due, and does the reader's other work.
 * Returns when to call again, in microseconds since boot. */
int64_t reader_step(struct reader *r);

#endif
