/* SPDX-License-Identifier: MIT */
/*
 * Keeps an older retained value from replacing a newer one that has overtaken
 * it.  The older one waits while the newer one is in flight, and loses RETAIN if
 * the broker accepts that.  This covers held rows, and the lane's look-ahead.
 */
#ifndef POSTBAG_SRC_SENDER_RETAIN_ORDER_H
#define POSTBAG_SRC_SENDER_RETAIN_ORDER_H

#include "outbox/lane.h"
#include "outbox/row.h"
#include "sender/held_queue.h"
#include "sender/window.h"

int postbag__retain_must_wait(const struct window *w, const struct row *row);
/* The broker has accepted this retained row.  Call before it is settled. */
POSTBAG_CHECK int postbag__retain_supersede(
    const struct held_queue *held, struct lane *l, const struct slot *slot);

#endif
