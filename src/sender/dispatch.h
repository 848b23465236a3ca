/* SPDX-License-Identifier: MIT */
/*
 * Chooses the rows to send, and keeps each key in order.
 *
 * The lanes take turns (lane_scheduler.h).  A pass walks a lane's look-ahead
 * from the oldest unsettled row, alternating with its held rows that are due.
 * It remembers the keys that it has seen: a row whose key was seen has an older
 * row unsettled, and waits.  Resends for receipts go first.
 *
 * If the lane whose turn it is finds no room, the pass ends.  Otherwise small
 * messages would take every freed byte and starve a large one.
 */
#ifndef POSTBAG_SRC_SENDER_DISPATCH_H
#define POSTBAG_SRC_SENDER_DISPATCH_H

#include "sender/parts.h"

/* Send as much as flow control allows. */
POSTBAG_CHECK int postbag__dispatch_step(struct sender *s, int64_t now_us);

#endif
