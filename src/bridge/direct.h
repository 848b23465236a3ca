/* SPDX-License-Identifier: MIT */
/*
 * A queue in memory for messages that are sent without being stored in the
 * database.  There are two kinds:
 * - state messages, which report on a state_topic whether the link is up;
 * - QoS 0 messages, if the option drop_qos0 applies to them.
 *
 * The queued messages are dropped when the connection ends.
 */
#ifndef POSTBAG_SRC_BRIDGE_DIRECT_H
#define POSTBAG_SRC_BRIDGE_DIRECT_H

#include <stdatomic.h>

#include "bridge/lock.h"
#include "postbag/transport.h"

/* A token is the number by which the transport reports the result of a send.
 * This queue uses two ranges of DIRECT_WINDOW tokens each:
 * - Messages for a state_topic use the range that starts at DIRECT_STATE_TOKEN.
 *   They are the only retained messages in the queue.
 * - All other messages use the range that starts at DIRECT_TOKEN. */
enum { DIRECT_WINDOW = 32, DIRECT_TOKEN = 0x1000, DIRECT_STATE_TOKEN = 0x1800 };

struct direct {
    struct lock lock; /* guards first, last, bytes and is_open */
    struct direct_message *first, *last;
    size_t bytes;
    int is_open;

    atomic_uint in_flight; /* a bit for each transport token that is in use */
};

/* Queues a copy of the message; any thread may call this.  `extra` is a user
 * property to add, or NULL.  extra->name must be a static string, and extra->value
 * must be shorter than MARK_BYTES.  Returns OK, EFULL, ENOMEM, or ELINK if there is
 * no connection. */
int direct_add(struct direct *d, const struct postbag_frame *f,
    const struct postbag_property *extra);
void direct_settled(struct direct *d, uint32_t token);

/* Opens or closes the queue, on the connection's thread.  Closing drops the queued
 * messages.  Returns how many it dropped, not counting those for a state_topic. */
int direct_set_open(struct direct *d, int is_open);
/* Sends queued messages, with at most `window` in flight.  Returns OK, or stops at
 * the transport's first error and returns it.  After EINVAL, the message that
 * failed has been dropped.  After any other error, it stays queued for the next
 * call.
 *
 * A message for a state_topic is an exception.  If it fails with EINVAL, it is
 * dropped without an error, and sending continues. */
int direct_send(struct direct *d, struct postbag_transport *t, unsigned window);

#endif
