/* SPDX-License-Identifier: MIT */
#include "sender/held_limit.h"

#include "base/lesser.h"

enum { DEFAULT_ROWS = 10000, DEFAULT_BYTES = 16777216, DEFAULT_PER_KEY = 1000 };
enum { FEW_BYTES = 256 * 1024 };

/* Have the rows or the bytes reached this many eighths of their limit? */
static int is_at(
    const struct held_limit *l, int64_t rows, int64_t bytes, int eighths)
{
    return rows * 8 >= (int64_t)l->max_rows * eighths ||
           bytes * 8 >= (int64_t)l->max_bytes * eighths;
}

int postbag__held_limit_allows(
    const struct held_limit *l, int64_t rows, int64_t bytes, int is_bulk)
{
    return !is_at(l, rows, bytes, is_bulk ? 7 : 8);
}

int postbag__held_limit_watch(struct held_limit *l, int64_t rows, int64_t bytes)
{
    int was_reached = l->is_reached;

    l->is_reached = is_at(l, rows, bytes, was_reached ? 6 : 7);
    return l->is_reached != was_reached;
}

static uint32_t limit_of(uint32_t option, int has_default, uint32_t value)
{
    if (option != 0)
        return option;
    return has_default ? value : UINT32_MAX;
}

static int64_t beyond(int64_t amount, int64_t limit, int64_t least)
{
    return limit == 0 ? 0 : amount - greater(limit, least);
}

/* Computes `excess` and `is_ample`.  An excess begins only when the queue grows,
 * so a full disk alone drops no message.  The rows that exist at the start do not
 * count as growth. */
static int measure(struct held_limit *l, struct sender_context *ctx,
    int64_t rows, int64_t bytes)
{
    const struct room *room = &ctx->room;
    int64_t overhead = 0;
    int64_t taken;
    int64_t unused;
    int64_t share;
    int64_t excess;
    int err = postbag__room_measure(&ctx->room);

    if (err == POSTBAG_OK)
        err =
            postbag__held_row_overhead(&ctx->dest, room->page_size, &overhead);
    if (err != POSTBAG_OK || rows <= 0 || bytes < 0)
        return err;
    l->is_fixed = room->bytes < 0; /* the free space is unknown */
    taken = bytes + rows * overhead;
    /* free pages count on any file system, or dropping rows would never end */
    unused = greater(0, room->disk_free_bytes - room->bulk_floor +
                            room->free_page_bytes + room->ahead_bytes +
                            room->spare_share);
    share = greater((taken + unused) / 4 * 3,
        lesser(room->disk_size_bytes / 8, DEFAULT_BYTES));
    excess = greater(greater(0, (taken - share) / (taken / rows + 1)),
        greater(beyond(rows, ctx->config->max_rows, DEFAULT_ROWS),
            beyond(bytes, ctx->config->max_bytes, DEFAULT_BYTES) /
                (bytes / rows + 1)));
    l->is_ample = excess == 0 && taken < (taken + unused) / 8;
    if ((l->measured_rows != 0 && rows > l->measured_rows) || l->excess > 0)
        l->excess = l->is_fixed ? 0 : excess;
    return POSTBAG_OK;
}

int postbag__held_limit_update(struct held_limit *l, struct sender_context *ctx,
    const struct held_stats *held, int gives_way)
{
    const struct postbag_config *c = ctx->config;
    int64_t rows = held->live + held->dead;
    int is_set = c->held_max_rows != 0 || c->held_max_bytes != 0;
    int has_defaults;
    int err = POSTBAG_OK;

    if (is_set || (held->live <= HELD_FEW && held->live_bytes < FEW_BYTES)) {
        l->is_fixed = is_set;
        l->is_ample = 1;
        l->excess = 0;
    } else if (rows > l->measured_rows || !l->is_ample) {
        err = measure(l, ctx, rows, held->live_bytes + held->dead_bytes);
    }
    l->measured_rows = rows;
    has_defaults = l->is_fixed || (l->excess > 0 && !gives_way);
    l->max_rows = limit_of(c->held_max_rows, has_defaults, DEFAULT_ROWS);
    l->max_bytes = limit_of(c->held_max_bytes, has_defaults, DEFAULT_BYTES);
    l->max_per_key =
        limit_of(c->held_max_per_key, has_defaults, DEFAULT_PER_KEY);
    if (l->is_fixed)
        l->is_ample = !is_at(l, held->live, held->live_bytes, 4);
    return err;
}
