/* SPDX-License-Identifier: MIT */
/*
 * Passes live values from the application's threads to the engine's thread.  Any
 * thread may add a value without taking a lock.  Only the engine's thread calls the
 * other functions.  A zeroed struct is an empty queue.
 */
#ifndef POSTBAG_SRC_VALUE_QUEUE_H
#define POSTBAG_SRC_VALUE_QUEUE_H

#include <stdatomic.h>

#include "postbag/transport.h"

/* The most memory that the waiting values may use. */
enum { VALUE_QUEUE_BYTES = 64 * 1024 };

/* A value is followed by the data to which its frame points. */
struct queued_value {
    struct queued_value *next;
    struct postbag_frame frame;
    int64_t added_us;
    uint32_t bytes; /* the size of the allocation */
};

struct value_queue {
    atomic_uint bytes;
    /* New values are pushed here, so the newest is first. */
    struct queued_value *_Atomic incoming;
    /* The values that the engine has taken from `incoming`, oldest first. */
    struct queued_value *taken;
};

/* Copies a frame into the queue.  Returns OK, EFULL or ENOMEM. */
POSTBAG_CHECK int postbag__value_queue_add(
    struct value_queue *q, const struct postbag_frame *f, int64_t now_us);
/* Returns the oldest value, or NULL if the queue is empty. */
const struct queued_value *postbag__value_queue_first(struct value_queue *q);
/* Takes in the new values, and removes each retained one that a newer retained value
 * of its topic follows.  Returns how many it has removed. */
unsigned postbag__value_queue_replace(struct value_queue *q);
/* Frees the value that postbag__value_queue_first has returned. */
void postbag__value_queue_remove(struct value_queue *q);

#endif
