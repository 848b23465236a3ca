/* SPDX-License-Identifier: MIT */
/*
 * Chooses the rows to send, and keeps each key in order.
 *
 * The lanes take turns (lane_scheduler.h).  A lane first resends the rows whose
 * receipts are missing.  Then it alternates between its held rows that are due and
 * its next rows in the log (the look-ahead).
 *
 * In each step, a *pass* walks through the look-ahead, starting at the oldest
 * unsettled row.  The pass remembers the keys that it has seen.  If a row's key was
 * seen before, an older row of that key is unsettled, so the row waits.
 *
 * If the lane whose turn it is finds no room in the send window, all lanes stop.
 * Otherwise small messages of other lanes would take all the room that becomes
 * free, and a large message would never be sent.
 */
#ifndef POSTBAG_SRC_SENDER_DISPATCH_H
#define POSTBAG_SRC_SENDER_DISPATCH_H

#include "sender/parts.h"

/* Send as much as flow control allows. */
POSTBAG_CHECK int postbag__dispatch_step(struct sender *s, int64_t now_us);

#endif
