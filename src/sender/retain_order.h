/* SPDX-License-Identifier: MIT */
/*
 * Keeps an older retained value from replacing a newer one that has overtaken
 * it.  The older one waits while the newer one is in flight, and loses RETAIN if
 * the broker accepts that.  Held rows are updated, and rows in the look-ahead of
 * the same lane are marked.
 *
 * Rows of other lanes may be far back in the log, and outlast the newer row and
 * this process.  For them the table outbox_overtaken, which is created on demand,
 * has the newest accepted seq of the topic.
 */
#ifndef POSTBAG_SRC_SENDER_RETAIN_ORDER_H
#define POSTBAG_SRC_SENDER_RETAIN_ORDER_H

#include "outbox/lane.h"
#include "outbox/row.h"
#include "sender/cursor.h"
#include "sender/held_queue.h"
#include "sender/window.h"

/* After the cursor was loaded. */
POSTBAG_CHECK int postbag__retain_load(struct cursor *c);
/* Before a retained row is sent: clears RETAIN if a newer value has overtaken it. */
POSTBAG_CHECK int postbag__retain_check(
    const struct cursor *c, struct row *row, int is_retry);
int postbag__retain_must_wait(const struct window *w, const struct row *row);
/* The broker has accepted this retained row.  Call before it is settled. */
POSTBAG_CHECK int postbag__retain_supersede(
    const struct held_queue *held, struct lane *l, const struct slot *slot);

#endif
