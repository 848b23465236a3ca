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
    /* Set if the stored discard requests may change, and so must be reread from time
     * to time.  That is the case:
     * - while a request exists, because it may be replaced or deleted;
     * - while a row is held, because only then can an operator add a request. */
    int may_change;
    /* The value of the counter held->refreshes when the requests were last read.
     * They are read again only after that counter has changed. */
    uint32_t refreshes;
    /* The search for matching held rows starts after this seq.  The rows up to
     * it are finished. */
    int64_t held_after;
};

/* Reads the discard requests again.  Returns 1 if they have changed, 0 if not,
 * or an error. */
POSTBAG_CHECK int postbag__discards_load(
    struct discards *d, const struct held_queue *held);
/* Drops some of the held rows that match a request.  Once all matching rows are
 * gone, it deletes the requests.  Returns 1 if another step is needed, 0 if not,
 * or an error. */
POSTBAG_CHECK int postbag__discards_step(
    struct discards *d, struct held_queue *held);

#endif
