/* SPDX-License-Identifier: MIT */
/*
 * A queue of messages that are sent without being stored in the database.  These
 * are state messages, which report on a state_topic whether the link is up, and
 * the QoS 0 messages of the option drop_qos0.  They wait in memory, and are
 * dropped when the connection ends.
 */
#ifndef POSTBAG_SRC_BRIDGE_DIRECT_H
#define POSTBAG_SRC_BRIDGE_DIRECT_H

#include <stdatomic.h>

#include "bridge/lock.h"
#include "postbag/transport.h"

/* Each send from this queue uses a transport token from a range of DIRECT_WINDOW
 * tokens.  Messages for a state_topic, the only retained ones here, use the
 * range that starts at DIRECT_STATE_TOKEN.  All others use the range at
 * DIRECT_TOKEN. */
enum { DIRECT_WINDOW = 32, DIRECT_TOKEN = 0x1000, DIRECT_STATE_TOKEN = 0x1800 };

struct direct {
    struct lock lock; /* guards first, last, bytes and is_open */
    struct direct_message *first, *last;
    size_t bytes;
    int is_open;

    atomic_uint in_flight; /* a bit for each transport token that is in use */
};

/* Queues a copy of the message; any thread may call this.  `extra` is NULL, or a
 * user property to add, with a static name and a short value.  Returns OK, ELINK
 * if there is no connection, EFULL or ENOMEM. */
int direct_add(struct direct *d, const struct postbag_frame *f,
    const struct postbag_property *extra);
void direct_settled(struct direct *d, uint32_t token);

/* Opens or closes the queue, on the connection's thread.  Closing drops the queued
 * messages.  Returns how many it dropped, not counting those for a state_topic. */
int direct_set_open(struct direct *d, int is_open);
/* Sends queued messages, with at most `window` in flight.  Returns OK or the
 * transport's error.  EINVAL means that a message could not be sent and was
 * dropped. */
int direct_send(struct direct *d, struct postbag_transport *t, unsigned window);

#endif
