/* SPDX-License-Identifier: MIT */
/*
 * Deletes messages to make room.  engine/reclaim.h decides when.
 *
 * Each call of these functions is short, and deletes no more rows than its argument
 * `most`.  It returns 1 if another call should follow, 0 if there is nothing to do
 * now, or an error.
 */
#ifndef POSTBAG_SRC_SENDER_EVICTION_H
#define POSTBAG_SRC_SENDER_EVICTION_H

#include "base/sweep.h"
#include "sender/sender.h"

enum { EVICTION_ROWS = 32 };

/* The progress of the searches for rows to drop.  Initialize it with zeros. */
struct eviction {
    struct sweep expired;
    /* The seq of the first row with a TTL that the current search did not drop, or
     * 0 if there is none.  That row may expire later, so the next search for
     * expired rows starts there. */
    int64_t first_with_ttl;
    /* The search for bulk rows to drop resumes after this seq.  All bulk rows up to
     * it are gone or reserved for sending. */
    int64_t bulk_after;
};

/* Drops expired rows anywhere in the log.  Normal expiry (expiry.h) drops only
 * the rows at the front of each lane. */
POSTBAG_CHECK int postbag__evict_expired(
    struct eviction *e, struct sender *s, int most);
/* Drops the oldest dead letters until the remaining ones take about `share` bytes
 * of the disk.  It is called when room is short.
 *
 * If no fixed limit applies to dead letters (see held_limit.h), very many may have
 * piled up.  In that case, two more limits apply besides `share`: at most about
 * HELD_DEFAULT_ROWS letters and HELD_DEFAULT_BYTES bytes are kept. */
POSTBAG_CHECK int postbag__evict_dead(
    struct sender *s, int64_t share, int most);
/* Drops the oldest bulk rows, if option overflow is drop_oldest. */
POSTBAG_CHECK int postbag__evict_oldest(
    struct eviction *e, struct sender *s, int most);

#endif
