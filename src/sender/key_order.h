/* SPDX-License-Identifier: MIT */
/*
 * Decides which rows of a key may be in flight together.  This module does no I/O.
 *
 * Rows of one key that are in flight together must have the same topic, because MQTT
 * keeps the order only within a topic.  Topics are compared by a hash, which is
 * known once the row has been fetched.  For bundled rows, the topic only says which of them
 * may share a bundle.  It is TOPIC_BUNDLE if the back end keeps the row's place in its key.
 *
 * Some rows must be the only row of their key in flight:
 * - A retained or coalescing row.  Otherwise an old value could arrive last.
 * - A row that the broker has refused with "quota exceeded" or "packet identifier in
 *   use".  Such a row is sent again, and may be refused again.  Each time, more rows
 *   of its key would overtake it if they were in flight too.
 * - A row that must be repeated, since its followers would have to be repeated too.
 */
#ifndef POSTBAG_SRC_SENDER_KEY_ORDER_H
#define POSTBAG_SRC_SENDER_KEY_ORDER_H

#include "outbox/lane.h"
#include "outbox/row.h"

enum { TOPIC_UNKNOWN, TOPIC_ALONE, TOPIC_BUNDLE };

/* How many packets of a key may be in flight. */
enum key_order {
    KEY_STRICT,   /* one */
    KEY_BUNDLES,  /* several if all have TOPIC_BUNDLE */
    KEY_PIPELINED /* several on one topic */
};

void postbag__key_note_topic(struct entry *e, const struct row *row);
/* Makes the topic of a row unknown again, if the row is ready to be sent. */
void postbag__key_forget_topic(struct entry *e);
/* Returns the hash of the row's topic, or TOPIC_UNKNOWN before the row is
 * fetched.  Returns TOPIC_ALONE if no other row of its key may be in flight with
 * it. */
uint32_t postbag__key_topic(const struct entry *e);
/* Returns 1 if no older row with the same key blocks the row `e`.  Each older row
 * must be settled, or in the same batch as `e`.  Or it is in flight, and `order`
 * allows that.  If the topic of `e` is not known yet, call this function again after
 * fetching the row. */
int postbag__key_may_follow(
    struct lane *l, const struct entry *e, enum key_order order);
/* Call this when the rows of a refused bundle are ready again.  It sets must_repeat on the
 * bundled rows that are in flight behind them, whose predecessor the back end lacks. */
void postbag__key_note_refusal(struct lane *l);

#endif
