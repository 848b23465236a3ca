/* SPDX-License-Identifier: MIT */
/*
 * Chooses the rows to send, and keeps each key in order.
 *
 * The lanes take turns (lane_scheduler.h).  A pass walks a lane's look-ahead
 * from the oldest unsettled row, alternating with its held rows that are due.
 * It remembers the keys that it has met: a row whose key was met has an older
 * row unsettled, and waits.  Resends for receipts go first.
 *
 * If the lane whose turn it is finds no room, the pass ends.  Otherwise small
 * messages would take every freed byte and starve a large one.
 */
#ifndef POSTBAG_SRC_SENDER_DISPATCH_H
#define POSTBAG_SRC_SENDER_DISPATCH_H

#include "sender/attempt.h"
#include "sender/batch/batch.h"
#include "sender/context.h"
#include "sender/cursor.h"
#include "sender/flow.h"
#include "sender/held_queue.h"
#include "sender/lane_scheduler.h"
#include "sender/pauses.h"
#include "sender/receipts/receipts.h"
#include "sender/retry/retry.h"

struct dispatch {
    struct sender_context *ctx;
    const struct pauses *pauses;
    struct flow *flow;
    struct cursor *cursor;
    struct held_queue *held;
    struct receipts *receipts;
    struct attempt *attempt;
    struct retry *retry;
    const struct batch *batch;

    struct lane_scheduler scheduler;
    unsigned held_last; /* bit i: lane i last sent a held row */
    int is_held_back;   /* a due row found no room: try it at the next step */
};

/* Send as much as flow control allows. */
POSTBAG_CHECK int postbag__dispatch_step(struct dispatch *d, int64_t now_us);

#endif
