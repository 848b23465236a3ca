/* SPDX-License-Identifier: MIT */
/*
 * Drops messages whose ttl_ms is over, also while the link is down, so that
 * they make room for new ones.  The cursor is a prefix, so only the head of each
 * lane and the held rows are checked; other rows expire when their turn comes,
 * or when room runs out (eviction.h).
 */
#ifndef POSTBAG_SRC_SENDER_EXPIRY_H
#define POSTBAG_SRC_SENDER_EXPIRY_H

#include "sender/held_queue.h"
#include "sender/ttl_store.h"

struct expiry {
    struct sender_context *ctx;
    struct cursor *cursor;
    struct held_queue *held;

    struct ttl_store store;
    int64_t due_us;     /* the next pass; INT64_MAX: none */
    uint32_t changes;   /* saves and refreshes at the last _plan */
    int64_t held_after; /* the next pass continues after this held row */
    /* After the bulk cursor, up to here, there are only urgent rows and this
       many for other destinations. */
    int64_t bulk_after;
    int bulk_others;
    struct first_seen seen;
    int is_seen_unsaved;
    int64_t mark_us; /* no new first-seen mark before */
};

POSTBAG_CHECK int postbag__expiry_load(struct expiry *x);
/* Schedule a pass if the queue has changed and is not empty. */
void postbag__expiry_plan(struct expiry *x);
POSTBAG_CHECK int postbag__expiry_step(struct expiry *x, int64_t now_us);
/* The rest of the row's ttl_ms; 0: expired; INT64_MAX: it has none. */
int64_t postbag__expiry_left_ms(
    const struct expiry *x, const struct row *row, int64_t now_us);

#endif
