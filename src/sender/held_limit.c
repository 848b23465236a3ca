/* SPDX-License-Identifier: MIT */
#include "sender/held_limit.h"

#include "base/lesser.h"
#include "outbox/purge_store.h"

enum { DEFAULT_PER_KEY = 1000, FEW_BYTES = 256 * 1024 };

/* Fill levels of the held queue, in eighths of its limit. */
enum level { HALF_FULL = 4, BULK_RESUMES = 6, BULK_STOPS = 7, FULL = 8 };

/* Returns 1 if `rows` or `bytes` fills the held queue at least to `level`. */
static int is_at(
    const struct held_limit *l, int64_t rows, int64_t bytes, enum level level)
{
    return (rows - l->copies.rows) * FULL >= (int64_t)l->max_rows * level ||
           (bytes - l->copies.bytes) * FULL >= (int64_t)l->max_bytes * level;
}

int postbag__held_limit_allows(
    const struct held_limit *l, int64_t rows, int64_t bytes, int is_bulk)
{
    return !is_at(l, rows, bytes, is_bulk ? BULK_STOPS : FULL);
}

int postbag__held_limit_watch(struct held_limit *l, int64_t rows, int64_t bytes)
{
    int was_reached = l->is_reached;

    l->is_reached =
        is_at(l, rows, bytes, was_reached ? BULK_RESUMES : BULK_STOPS);
    return l->is_reached != was_reached;
}

/* Estimates how many rows of average size lie beyond max_bytes.  The result is
 * rounded down, so dropping that many rows may still leave the rest slightly above
 * max_bytes.  The result is zero or negative if all rows fit. */
static int64_t rows_beyond(int64_t rows, int64_t bytes, int64_t max_bytes)
{
    int64_t row_bytes = bytes / rows + 1;

    return (bytes - max_bytes) / row_bytes;
}

/*
 * Returns the space that bulk messages may still use.
 *
 * Free pages inside the database count as space here, even on a copy-on-write file
 * system.  Dropping held rows frees only such pages.  If they did not count, a drop
 * would seem to free nothing, and the relay would keep dropping rows.
 */
static int64_t free_bytes(const struct room *room)
{
    int64_t on_disk = room->disk_free_bytes - room->bulk_floor;
    int64_t in_files =
        room->free_page_bytes + room->ahead_bytes + room->spare_share;

    return greater(0, on_disk + in_files);
}

/* What is left of the held queue's share of the disk.  A negative value means that
 * the queue exceeds its share. */
struct share {
    int64_t disk_bytes;
    int64_t rows, bytes; /* `bytes` counts topics and payloads */
    int64_t row_overhead;
};

/* Subtracts these rows from the share.  Returns how many of them do not fit. */
static int64_t take(struct share *s, int64_t rows, int64_t bytes)
{
    int64_t disk_bytes = bytes + rows * s->row_overhead;
    int64_t excess;

    if (rows <= 0 || bytes < 0)
        return 0;
    excess = greater(rows_beyond(rows, disk_bytes, s->disk_bytes),
        greater(rows_beyond(rows, bytes, s->bytes), rows - s->rows));
    s->disk_bytes -= disk_bytes;
    s->rows -= rows;
    s->bytes -= bytes;
    return greater(0, lesser(excess, rows));
}

/* Returns the most rows or bytes that the held queue's share of the disk may hold.
 * `option` is max_rows or max_bytes, where 0 means no limit.  The result is never
 * below `least`. */
static int64_t share_limit(uint32_t option, int64_t least)
{
    return option == 0 ? INT64_MAX : greater(option, least);
}

/* Computes the held queue's share of the disk, and compares it with the size of
 * the held and dead rows.  Sets is_fixed, is_ample and the excess in *l. */
static int measure(struct held_limit *l, struct sender_context *ctx,
    const struct held_stats *held)
{
    const struct room *room = &ctx->room;
    int64_t rows = held->live + held->dead;
    /* Rows must not be dropped merely because other files fill the disk.  So
     * dropping may begin only when the held queue has grown.  The first measurement
     * (measured_rows is 0) does not count as growth, because the rows may be left
     * over from an earlier run. */
    int may_drop =
        l->excess > 0 || (l->measured_rows != 0 && rows > l->measured_rows);
    struct share share = {
        .rows = share_limit(ctx->config->max_rows, HELD_DEFAULT_ROWS),
        .bytes = share_limit(ctx->config->max_bytes, HELD_DEFAULT_BYTES)};
    int64_t disk_bytes; /* what the queue takes on the disk */
    int64_t available;  /* disk_bytes plus the free space */
    int64_t kept = 0;
    int64_t live_excess;
    int64_t dead_excess;
    int err = postbag__room_measure(&ctx->room);

    l->excess = l->dead_excess = 0;
    if (err == POSTBAG_OK)
        err = postbag__held_row_overhead(
            &ctx->dest, room->page_size, &share.row_overhead);
    if (err == POSTBAG_OK && keeps_messages(ctx->retention->all))
        err = postbag__purge_kept_bytes(ctx->dest.db, &kept);
    if (err != POSTBAG_OK)
        return err;
    disk_bytes =
        held->live_bytes + held->dead_bytes + rows * share.row_overhead;
    available = disk_bytes + free_bytes(room) + kept;
    share.disk_bytes = greater(available / 4 * 3,
        lesser(room->disk_size_bytes / 8, HELD_DEFAULT_BYTES));
    /* The rows that can still be delivered take their part of the share first. */
    live_excess = take(&share, held->live - l->copies.rows,
        held->live_bytes - l->copies.bytes);
    dead_excess = take(&share, held->dead, held->dead_bytes);

    /* If the free space is unknown, no share of the disk can be computed, so the
     * fixed default limits apply. */
    l->is_fixed = room->bytes < 0;
    l->is_ample = live_excess + dead_excess == 0 && disk_bytes < available / 8;
    if (may_drop && !l->is_fixed) {
        l->excess = live_excess + dead_excess;
        l->dead_excess = dead_excess;
    }
    return POSTBAG_OK;
}

/* Returns `option` if the user has set it.  An unset option gives by_default if
 * uses_default is set, and UINT32_MAX (no limit) otherwise. */
static uint32_t limit_of(uint32_t option, int uses_default, uint32_t by_default)
{
    if (option != 0)
        return option;
    return uses_default ? by_default : UINT32_MAX;
}

static int fits_any_disk(int64_t rows, int64_t bytes)
{
    return rows <= HELD_FEW && bytes < FEW_BYTES;
}

/* Updates l->copies.  Counting scans the queue, so it is repeated only after a replay,
 * or when the queue has changed by an eighth.  In between, the count may include
 * copies that have left, which only makes the limits more lenient. */
static int count_copies(struct held_limit *l, struct sender_context *ctx,
    const struct held_stats *held)
{
    int64_t change = greater(held->live, l->counted_live) -
                     lesser(held->live, l->counted_live);

    if (held->replayed == l->counted_replayed &&
        (l->copies.rows == 0 || change <= l->counted_live / 8))
        return POSTBAG_OK;
    int err = postbag__held_count_copies(&ctx->dest, &l->copies);
    if (err == POSTBAG_OK) {
        l->counted_replayed = held->replayed;
        l->counted_live = held->live;
    }
    return err == POSTBAG_ECORRUPT ? POSTBAG_OK : err;
}

int postbag__held_limit_update(struct held_limit *l, struct sender_context *ctx,
    const struct held_stats *held, int drops_excess)
{
    const struct postbag_config *c = ctx->config;
    int64_t rows = held->live + held->dead;
    int has_user_limit = c->held_max_rows != 0 || c->held_max_bytes != 0;
    int has_dead_limit = c->dead_max_rows != 0 || c->dead_max_bytes != 0;
    int has_few_live = fits_any_disk(held->live, held->live_bytes);
    int is_small = has_dead_limit ? has_few_live
                                  : fits_any_disk(rows,
                                        held->live_bytes + held->dead_bytes);
    int64_t trimmed; /* dead letters that are about to be dropped */
    int err = count_copies(l, ctx, held);

    if (err != POSTBAG_OK)
        return err;
    /* The free disk space is irrelevant if the user has set a limit, or if the
     * held queue is very small.  In other cases, measure it if the queue has
     * grown, or if the last measurement found little room. */
    if (has_user_limit || is_small) {
        l->is_fixed = has_user_limit;
        l->is_ample = 1;
        l->excess = l->dead_excess = 0;
    } else if (rows > l->measured_rows || !l->is_ample || l->excess > 0) {
        err = measure(l, ctx, held);
        l->is_ample |= has_few_live;
    }
    l->measured_rows = rows;

    l->dead_use_share = !l->is_fixed && !has_dead_limit;
    trimmed = l->dead_use_share ? l->dead_excess : 0;
    l->max_dead_rows = trimmed > 0 ? (uint32_t)(held->dead - trimmed)
                                   : limit_of(c->dead_max_rows,
                                         !l->dead_use_share, HELD_DEFAULT_ROWS);
    l->max_dead_bytes =
        limit_of(c->dead_max_bytes, !l->dead_use_share, HELD_DEFAULT_BYTES);

    l->max_rows = limit_of(c->held_max_rows, l->is_fixed, HELD_DEFAULT_ROWS);
    l->max_bytes = limit_of(c->held_max_bytes, l->is_fixed, HELD_DEFAULT_BYTES);
    l->max_per_key =
        limit_of(c->held_max_per_key, l->is_fixed, DEFAULT_PER_KEY);
    /* If the caller keeps the excess rows, only a limit stops the queue's growth.
     * Choose it so that bulk stops at the queue's share of the disk. */
    if (!l->is_fixed && l->excess > trimmed && !drops_excess) {
        int64_t fit = held->live - l->copies.rows - (l->excess - trimmed);

        l->max_rows = (uint32_t)greater(fit * FULL / BULK_STOPS, 1);
    }
    if (l->is_fixed)
        /* With fixed limits, is_ample depends on l->max_rows and l->max_bytes.
         * Those have only just been set, so compute is_ample again. */
        l->is_ample = !is_at(l, held->live, held->live_bytes, HALF_FULL);
    return err;
}
