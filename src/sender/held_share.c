/* SPDX-License-Identifier: MIT */
#include "sender/held_share.h"

#include "base/lesser.h"
#include "outbox/parked_store.h"
#include "sender/bound.h"

static int64_t beyond(int64_t amount, int64_t limit, int64_t least)
{
    return limit == 0 ? 0 : amount - greater(limit, least);
}

int postbag__held_excess(struct sender_context *ctx,
    const struct held_stats *held, int64_t *rows_out)
{
    const struct room *room = &ctx->room;
    int64_t rows = held->live + held->dead;
    int64_t bytes = held->live_bytes + held->dead_bytes;
    int64_t overhead = 0;
    int64_t taken;
    int64_t unused;
    int64_t share;
    int err = postbag__room_measure(&ctx->room);

    if (err == POSTBAG_OK)
        err =
            postbag__held_row_overhead(&ctx->dest, room->page_size, &overhead);
    if (err != POSTBAG_OK)
        return err;
    *rows_out = room->bytes < 0 ? -1 : 0;
    if (room->bytes < 0 || rows <= 0 || bytes < 0)
        return POSTBAG_OK;
    taken = bytes + rows * overhead;
    /* free pages count on any file system, or dropping rows would never end */
    unused = greater(0, room->disk_free_bytes - room->bulk_floor +
                            room->free_page_bytes + room->ahead_bytes +
                            room->spare_share);
    share = greater((taken + unused) / 4 * 3,
        lesser(room->disk_size_bytes / 8, BOUND_BYTES));
    *rows_out = greater(greater(0, (taken - share) / (taken / rows + 1)),
        greater(beyond(rows, ctx->config->max_rows, BOUND_ROWS),
            beyond(bytes, ctx->config->max_bytes, BOUND_BYTES) /
                (bytes / rows + 1)));
    return POSTBAG_OK;
}
