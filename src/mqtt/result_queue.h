/* SPDX-License-Identifier: MIT */
/*
 * Passes send results from the transport's threads to the engine thread.  It is
 * a bounded queue for many producers and one consumer, on 32-bit C11 atomics
 * (armel and mipsel have no wider ones).  It cannot overflow: it has a cell for
 * every slot of the window, and each send has one result.
 */
#ifndef POSTBAG_SRC_RESULT_QUEUE_H
#define POSTBAG_SRC_RESULT_QUEUE_H

#include <stdatomic.h>
#include <stdint.h>

#include "postbag/postbag.h"

struct settled {
    uint32_t token;
    int err;
    int reason;
    char text[128]; /* the broker's reason, made printable, or "" */
};

struct result_queue_cell {
    atomic_uint turn;
    struct settled result;
};

struct result_queue {
    struct result_queue_cell *cells;
    uint32_t mask;
    atomic_uint tail; /* next position to write */
    /* The next position to read.  Only the engine thread uses it. */
    uint32_t head;
};

/* Allocates a queue for at least `room` results. */
POSTBAG_CHECK int postbag__result_queue_init(
    struct result_queue *q, uint32_t room);
void postbag__result_queue_free(struct result_queue *q);
/* Any thread may call this; it never blocks.  Returns EAGAIN if the queue is
 * full.  That should not happen, because the queue has a cell for every message
 * in flight. */
POSTBAG_CHECK int postbag__result_queue_post(
    struct result_queue *q, const struct settled *result);
/* Returns 1 and stores the oldest result in *out, or returns 0 if there is none.
 * Only the engine thread may call this. */
int postbag__result_queue_take(struct result_queue *q, struct settled *out);

#endif
