/* SPDX-License-Identifier: MIT */
/*
 * The relay's side of `postbag dead discard --topic`.  That command stores a
 * discard request (outbox/discard_store.h).  This module reads the requests,
 * drops the held rows that match them, and deletes the requests once they are
 * done.  expiry.c and attempt.c drop the matching rows of the log.
 */
#ifndef POSTBAG_SRC_SENDER_DISCARDS_H
#define POSTBAG_SRC_SENDER_DISCARDS_H

#include "outbox/discard_store.h"
#include "sender/held_queue.h"

struct discards {
    struct discard_summary requests;
    /* Set if the stored discard requests may have changed.  An operator can add
     * a request only while a row is held, so they are not read again while none
     * is. */
    int may_change;
    uint32_t refreshes; /* held->refreshes when the requests were last read */
    /* Up to this seq, no row that matches a request is held, or will be held
     * later. */
    int64_t held_after;
};

/* Reads the requests again.  Returns 1 if they have changed, 0 or an error. */
POSTBAG_CHECK int postbag__discards_load(
    struct discards *d, const struct held_queue *held);
/* Drops some held rows, or deletes the requests if nothing is left to do.
 * Returns 1 if held rows remain, 0 or an error. */
POSTBAG_CHECK int postbag__discards_step(
    struct discards *d, struct held_queue *held);

#endif
