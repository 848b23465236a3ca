/* SPDX-License-Identifier: MIT */
/*
 * Deletes messages to make room; engine/reclaim.h decides when.  Each call is
 * one short step, with at most `most` rows.  It returns 1 if another step should
 * follow, 0 if there is nothing to do now, or an error.
 */
#ifndef POSTBAG_SRC_SENDER_EVICTION_H
#define POSTBAG_SRC_SENDER_EVICTION_H

#include "base/sweep.h"
#include "sender/sender.h"

enum { EVICTION_ROWS = 32 };

/* Start with all zeros. */
struct eviction {
    struct sweep expired;
    /* First row with a TTL that this pass kept; 0: none. */
    int64_t first_with_ttl;
    int64_t bulk_after; /* no unreserved bulk row is left up to here */
};

/* Drops expired rows anywhere in the log; expiry.h checks only the lanes'
 * heads. */
POSTBAG_CHECK int postbag__evict_expired(
    struct eviction *e, struct sender *s, int most);
/* Drops the oldest dead letters, while they take more of the disk than
 * `share`. */
POSTBAG_CHECK int postbag__evict_dead(
    struct sender *s, int64_t share, int most);
/* Drops the oldest bulk rows, if option overflow is drop_oldest. */
POSTBAG_CHECK int postbag__evict_oldest(
    struct eviction *e, struct sender *s, int most);

#endif
