/* SPDX-License-Identifier: MIT */
/*
 * Keeps an older retained value from replacing a newer one that has overtaken it.
 *
 * The older row waits while the newer row is in flight.  If the broker accepts the
 * newer row, the older one loses its RETAIN flag.  How that is recorded depends on
 * where the older row is:
 * - If it is held, the flag is cleared in outbox_held.
 * - If it is in the same lane and loaded in RAM, it is marked as outdated there.
 * - If it is in another lane, it may be far back in the log, and may be sent only
 *   after a restart.  So the table outbox_overtaken stores the topic's newest
 *   accepted seq.  That table is created when it is first needed.
 */
#ifndef POSTBAG_SRC_SENDER_RETAIN_ORDER_H
#define POSTBAG_SRC_SENDER_RETAIN_ORDER_H

#include "outbox/lane.h"
#include "outbox/row.h"
#include "sender/cursor.h"
#include "sender/held_queue.h"
#include "sender/window.h"

/* Reads the highest seq in the table outbox_overtaken into c->overtaken_to.  The
 * table affects only rows below that seq, so later rows are sent without a lookup.
 * Call this after loading the cursors. */
POSTBAG_CHECK int postbag__retain_load(struct cursor *c);
/* Call this before sending a row that has the RETAIN flag.  If a newer retained row
 * of the same topic was sent first, this clears row->retain.  Otherwise the broker
 * would replace the newer value with the older one. */
POSTBAG_CHECK int postbag__retain_check(
    const struct cursor *c, struct row *row, int is_retry);
int postbag__retain_must_wait(const struct window *w, const struct row *row);
/* Call when the broker has accepted this retained row, before the row is
 * settled.  Makes older unsent rows of its topic lose their RETAIN flag. */
POSTBAG_CHECK int postbag__retain_supersede(
    const struct held_queue *held, struct lane *l, const struct slot *slot);

#endif
