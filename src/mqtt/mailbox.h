/* SPDX-License-Identifier: MIT */
/*
 * Passes send results from the transport's threads to the engine thread.  It is
 * a bounded queue for many producers and one consumer, on 32-bit C11 atomics
 * (armel and mipsel have no wider ones).  It cannot overflow: it has a cell for
 * every slot of the window, and each send has one result.
 */
#ifndef POSTBAG_SRC_MAILBOX_H
#define POSTBAG_SRC_MAILBOX_H

#include <stdatomic.h>
#include <stdint.h>

#include "postbag/postbag.h"

struct settled {
    uint32_t token;
    int err;
    int reason;
    char text[128]; /* the broker's reason, made printable, or "" */
};

struct mailbox_cell {
    atomic_uint turn;
    struct settled result;
};

struct mailbox {
    struct mailbox_cell *cells;
    uint32_t mask;
    atomic_uint tail; /* next position to write */
    uint32_t head;    /* next position to read; consumer only */
};

/* Allocates a queue for at least `room` results. */
POSTBAG_CHECK int postbag__mailbox_init(struct mailbox *m, uint32_t room);
void postbag__mailbox_free(struct mailbox *m);
/* Any thread; never blocks.  Returns EAGAIN if the queue is full, which the
 * window should prevent. */
POSTBAG_CHECK int postbag__mailbox_post(
    struct mailbox *m, const struct settled *result);
/* Consumer thread only.  Returns 1 and the oldest result, or 0 if there is
 * none. */
int postbag__mailbox_take(struct mailbox *m, struct settled *out);

#endif
