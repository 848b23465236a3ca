/* SPDX-License-Identifier: MIT */
/*
 * A queue of messages that belong to one connection and are never stored: the
 * link's state messages, and the messages of drop_qos0.  They wait in memory,
 * and are dropped when the connection ends.
 */
#ifndef POSTBAG_SRC_BRIDGE_DIRECT_H
#define POSTBAG_SRC_BRIDGE_DIRECT_H

#include <stdatomic.h>

#include "bridge/lock.h"
#include "postbag/transport.h"

/* Each of the two tokens starts a range of DIRECT_WINDOW tokens.  Only state
 * messages are retained. */
enum { DIRECT_WINDOW = 32, DIRECT_TOKEN = 0x1000, DIRECT_STATE_TOKEN = 0x1800 };

struct direct {
    struct lock lock; /* guards these */
    struct direct_message *first, *last;
    size_t bytes;
    int is_open;

    atomic_uint in_flight; /* a bit for each token */
};

/* Any thread.  `extra` is one more property, with a static name and a short
 * value, or NULL.  ELINK: there is no connection; also EFULL and ENOMEM. */
int direct_add(struct direct *d, const struct postbag_frame *f,
    const struct postbag_property *extra);
void direct_settled(struct direct *d, uint32_t token);

/* On the link's thread.  Closing drops queued messages, and returns how many of
 * them were not state messages. */
int direct_set_open(struct direct *d, int is_open);
/* Returns the transport's error.  After EINVAL one message was dropped. */
int direct_send(struct direct *d, struct postbag_transport *t, unsigned window);

#endif
