/* SPDX-License-Identifier: MIT */
/*
 * Chooses the rows to send, and keeps each key in order.
 *
 * The lanes take turns (lane_scheduler.h).  In each step, a *pass* walks through
 * a lane's next rows (the look-ahead), from the oldest unsettled row.  Those
 * rows alternate with the lane's held rows that are due.  The pass remembers the
 * keys that it has seen.  If a row's key was seen before, an older row of that
 * key is unsettled, and the row waits.  Resends for missing receipts go first.
 *
 * If the lane whose turn it is finds no room in the send window, all lanes stop.
 * Otherwise small messages would take every freed byte and starve a large one.
 */
#ifndef POSTBAG_SRC_SENDER_DISPATCH_H
#define POSTBAG_SRC_SENDER_DISPATCH_H

#include "sender/parts.h"

/* Send as much as flow control allows. */
POSTBAG_CHECK int postbag__dispatch_step(struct sender *s, int64_t now_us);

#endif
