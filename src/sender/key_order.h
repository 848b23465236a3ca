/* SPDX-License-Identifier: MIT */
/*
 * Decides which rows of a key may be in flight together.  This module does no
 * I/O.
 *
 * Such rows must have the same topic, because MQTT keeps the order only within a
 * topic.  Retained and coalescing rows are sent one at a time, or an old value
 * could arrive last.  So is a row that the broker has refused because of the
 * rate or the connection, or more and more rows would overtake it.  The `topic`
 * of a struct entry is a hash, which is known once the row has been fetched.
 */
#ifndef POSTBAG_SRC_SENDER_KEY_ORDER_H
#define POSTBAG_SRC_SENDER_KEY_ORDER_H

#include "outbox/lane.h"
#include "outbox/row.h"

enum { TOPIC_UNKNOWN, TOPIC_ALONE };

void postbag__key_note_topic(struct entry *e, const struct row *row);
/* Returns the hash of the row's topic, or TOPIC_UNKNOWN before the row is
 * fetched.  Returns TOPIC_ALONE if no other row of its key may be in flight with
 * it. */
uint32_t postbag__key_topic(const struct entry *e);
/* May the row be sent beside the older unsettled rows of its key, or in the next
 * batch with them?  If its topic is unknown, ask again after the fetch. */
int postbag__key_may_follow(
    struct lane *l, const struct entry *e, int is_pipelined);

#endif
