/* SPDX-License-Identifier: MIT */
/*
 * Which rows of a key may be in flight together.  Pure.
 *
 * MQTT keeps the order within a topic only, so they must share their topic.
 * Retained and coalescing rows go one at a time, or an old value could win.  So
 * does a row that the broker has turned down, or more and more rows would
 * overtake it.
 *
 * An entry's `topic` is a hash, known once its row has been fetched.
 */
#ifndef POSTBAG_SRC_SENDER_KEY_ORDER_H
#define POSTBAG_SRC_SENDER_KEY_ORDER_H

#include "outbox/lane.h"
#include "outbox/row.h"

enum { TOPIC_UNKNOWN, TOPIC_ALONE };

void postbag__key_note_topic(struct entry *e, const struct row *row);
/* The hash, TOPIC_UNKNOWN, or TOPIC_ALONE if the row goes one at a time. */
uint32_t postbag__key_topic(const struct entry *e);
/* May the row be sent beside the older unsettled rows of its key, or in the next
 * batch with them?  If its topic is unknown, ask again after the fetch. */
int postbag__key_may_follow(
    struct lane *l, const struct entry *e, int is_pipelined);

#endif
