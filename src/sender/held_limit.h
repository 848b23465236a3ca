/* SPDX-License-Identifier: MIT */
/*
 * Limits the size of the held queue, in one of two ways.
 *
 * If the user has set held_max_rows or held_max_bytes, the limit is fixed.  When the
 * queue reaches it, new messages stay in the log.
 *
 * Otherwise the queue may fill a *share* of the disk:
 * - The share is three quarters of the space that the queue could use, which is its
 *   own size plus the free space.
 * - Delivered messages that are kept for keep_s or keep_rows count as free space,
 *   because they are deleted first when the disk is full.
 * - Even on a nearly full disk, the share has a minimum: 16 MiB or an eighth of the
 *   disk, whichever is less.
 * - The outbox's own limits, max_rows and max_bytes, also cap the share.  But they
 *   never cap it below HELD_DEFAULT_ROWS (10,000) or HELD_DEFAULT_BYTES (16 MiB).
 *
 * Dead letters may use the part of the share that the other held rows leave free.
 * Beyond that, the oldest dead letters are dropped.  Dead letters have fixed limits
 * instead if the whole queue has a fixed limit, or if the user has set dead_max_rows
 * or dead_max_bytes.
 *
 * If the queue exceeds its share even without the dead letters, refused messages are
 * dropped (retry/pass.c), but only with overflow = drop_oldest.  Otherwise see
 * postbag__held_limit_update.
 *
 * The copies that a replay has queued count against none of these limits, so that a
 * replay costs no other message.  The replay itself limits their size.
 */
#ifndef POSTBAG_SRC_SENDER_HELD_LIMIT_H
#define POSTBAG_SRC_SENDER_HELD_LIMIT_H

#include "outbox/held_store.h"
#include "sender/context.h"

/* A held queue of up to this many rows counts as small.  Its rows are added and
 * removed one per commit, instead of in groups.  If a small queue also has few bytes
 * (FEW_BYTES in held_limit.c), it is assumed to fit on any disk. */
enum { HELD_FEW = 100 };
/* The defaults of the fixed limits, both for held rows and for dead letters. */
enum { HELD_DEFAULT_ROWS = 10000, HELD_DEFAULT_BYTES = 16777216 };

struct held_limit {
    uint32_t max_rows, max_bytes, max_per_key; /* UINT32_MAX means no limit */
    /* The oldest dead letters beyond these limits must be dropped. */
    uint32_t max_dead_rows, max_dead_bytes;
    /* Set if dead letters are limited by the queue's share of the disk, instead of
     * by fixed limits. */
    int dead_use_share;
    /* Set while the held queue counts as full.  That begins at 7/8 of a limit, and
     * ends below 6/8.  Requeues and resends wait meanwhile.  New bulk messages do
     * not depend on this flag: they wait only from 7/8 on. */
    int is_reached;
    /* Set if fixed limits apply instead of a share of the disk.  They apply if the
     * user has set held_max_rows or held_max_bytes, or if the free space is
     * unknown.  A limit that the user has not set then has its default value. */
    int is_fixed;
    /* Set if the queue is far from full, so that rows may be moved into it freely.
     * With fixed limits, this means less than half full.  With a share of the disk,
     * it means that the queue is very small, or fills less than an eighth of the
     * space that it could use. */
    int is_ample;
    /* The number of rows to drop because the queue has grown beyond its share of the
     * disk.  The share also shrinks when other files fill the disk.  That alone must
     * not cause drops, so this number stays 0 until the queue grows. */
    int64_t excess;
    /* How many of those rows are dead letters. */
    int64_t dead_excess;
    /* The number of held and dead rows at the last update, to detect growth. */
    int64_t measured_rows;
    struct held_copies copies;
    /* held_stats.replayed and held_stats.live when `copies` was counted. */
    int64_t counted_replayed, counted_live;
};

/* Recomputes the limits.
 *
 * `drops_excess` matters only if the queue has no fixed limit and outgrows its share
 * of the disk:
 * - Pass 1 if the caller then drops the excess rows.
 * - Pass 0 if the caller keeps them.  To stop further growth, this function then
 *   sets max_rows, so that bulk stops at the share. */
POSTBAG_CHECK int postbag__held_limit_update(struct held_limit *l,
    struct sender_context *ctx, const struct held_stats *held,
    int drops_excess);
/* Returns 1 if a queue with these rows and bytes has room for one more row.  Bulk
 * rows may fill only 7/8 of a limit, so that urgent rows still find room. */
int postbag__held_limit_allows(
    const struct held_limit *l, int64_t rows, int64_t bytes, int is_bulk);
/* Updates l->is_reached for a queue with these rows and bytes.  Returns 1 if the
 * flag has changed. */
int postbag__held_limit_watch(
    struct held_limit *l, int64_t rows, int64_t bytes);

#endif
