/* SPDX-License-Identifier: MIT */
/*
 * Limits the size of the held queue.
 *
 * If the user has set held_max_rows or held_max_bytes, those are the limit, and
 * new messages stay in the log when it is reached.
 *
 * Otherwise the queue has a share of the disk: three quarters of the sum of its
 * own size and the free space.  The share is at least an eighth of the disk or 16
 * MiB, whichever is less.  The options max_rows and max_bytes can lower the share,
 * at most down to the defaults of held_max_rows and held_max_bytes.  When the
 * queue exceeds its share, refused messages are dropped (retry/pass.c).  If they
 * may not be dropped, those defaults stop the queue's growth.
 */
#ifndef POSTBAG_SRC_SENDER_HELD_LIMIT_H
#define POSTBAG_SRC_SENDER_HELD_LIMIT_H

#include "sender/context.h"

/* A held queue of up to this many rows counts as small.  Rows enter and leave a
 * small queue with one commit each, and such a queue is assumed to fit on any
 * disk. */
enum { HELD_FEW = 100 };

struct held_limit {
    uint32_t max_rows, max_bytes, max_per_key; /* UINT32_MAX means no limit */
    /* Set while new bulk messages must wait.  That begins when the held queue
     * reaches 7/8 of a limit, and ends when it is below 6/8 again. */
    int is_reached;
    /* Fixed limits apply instead of a share of the disk.  That has one of two
     * causes: the user has set held_max_rows or held_max_bytes, or the free
     * space is unknown.  The defaults stand in for the limits that the user has
     * not set. */
    int is_fixed;
    /* The queue is far from full.  With fixed limits, it is below half of them.
     * Otherwise it is very small, or takes less than an eighth of the space that
     * it could use. */
    int is_ample;
    /* The number of rows by which the queue exceeds its share of the disk.  It
     * rises above 0 only when the queue grows.  So no row is dropped merely
     * because other files fill the disk. */
    int64_t excess;
    int64_t measured_rows; /* held and dead rows at the last update */
};

/* Recomputes the limits.  Set `drops_excess` if the caller drops the rows that
 * exceed the held queue's share of the disk.  Without it, a queue that exceeds its
 * share is limited by the defaults of held_max_rows and held_max_bytes. */
POSTBAG_CHECK int postbag__held_limit_update(struct held_limit *l,
    struct sender_context *ctx, const struct held_stats *held,
    int drops_excess);
/* May one more row be held?  Bulk rows may fill only 7/8 of a limit, so that
 * urgent rows still find room. */
int postbag__held_limit_allows(
    const struct held_limit *l, int64_t rows, int64_t bytes, int is_bulk);
/* Sets is_reached.  Returns 1 if that has changed. */
int postbag__held_limit_watch(
    struct held_limit *l, int64_t rows, int64_t bytes);

#endif
