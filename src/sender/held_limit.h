/* SPDX-License-Identifier: MIT */
/*
 * How much the held queue may take.
 *
 * If the user has set held_max_rows or held_max_bytes, those are the limit, and
 * new messages stay in the log when it is reached.
 *
 * Otherwise the queue has a share of the disk: three quarters of the sum of its
 * own size and the free space.  The share is at least an eighth of the disk or
 * 16 MiB, whichever is less.  The options max_rows and max_bytes cap the share,
 * but not below the default limits.  Beyond the share, refused messages are
 * dropped (retry/pass.c), or else the default limits apply.
 */
#ifndef POSTBAG_SRC_SENDER_HELD_LIMIT_H
#define POSTBAG_SRC_SENDER_HELD_LIMIT_H

#include "sender/context.h"

/* Up to this many held rows are committed one by one, and fit on any disk. */
enum { HELD_FEW = 100 };

struct held_limit {
    uint32_t max_rows, max_bytes, max_per_key; /* UINT32_MAX: none */
    /* New bulk waits from 7/8 of a limit, until the queue is below 6/8 again. */
    int is_reached;
    int is_fixed; /* fixed limits apply, not a share of the disk */
    /* The queue is far from full: it is very small, or below half of its fixed
       limits, or below an eighth of the space that it could use. */
    int is_ample;
    int64_t excess;        /* the number of rows beyond the share */
    int64_t measured_rows; /* live and dead rows at the last update */
};

/* Recomputes the limits.  Set drops_excess if the caller drops the rows beyond
 * the share.  Otherwise the default limits apply once the share is exceeded. */
POSTBAG_CHECK int postbag__held_limit_update(struct held_limit *l,
    struct sender_context *ctx, const struct held_stats *held,
    int drops_excess);
/* May one more row be held?  Bulk leaves an eighth to the urgent lanes. */
int postbag__held_limit_allows(
    const struct held_limit *l, int64_t rows, int64_t bytes, int is_bulk);
/* Sets is_reached.  Returns 1 if that has changed. */
int postbag__held_limit_watch(
    struct held_limit *l, int64_t rows, int64_t bytes);

#endif
