/* SPDX-License-Identifier: MIT */
/*
 * The relay's side of `postbag dead discard --topic`: it follows the requests of
 * outbox/discard_store.h, drops the held rows that they cover, and deletes them
 * when they are done.  expiry.c and attempt.c drop the rows of the log.
 */
#ifndef POSTBAG_SRC_SENDER_DISCARDS_H
#define POSTBAG_SRC_SENDER_DISCARDS_H

#include "outbox/discard_store.h"
#include "sender/held_queue.h"

struct discards {
    struct discard_summary requests;
    /* Set if the requests may have changed.  A new request needs a live held row,
       so without one they are not read again. */
    int may_change;
    uint32_t refreshes; /* of the held queue, at the last load */
    int64_t held_after; /* no covered row up to here is or will be held */
};

/* Reads the requests again.  Returns 1 if they have changed, 0 or an error. */
POSTBAG_CHECK int postbag__discards_load(
    struct discards *d, const struct held_queue *held);
/* Drops some held rows, or deletes the requests if nothing is left to do.
 * Returns 1 if held rows remain, 0 or an error. */
POSTBAG_CHECK int postbag__discards_step(
    struct discards *d, struct held_queue *held);

#endif
