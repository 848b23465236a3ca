/* SPDX-License-Identifier: MIT */
#include "inbox/inbox_room.h"

#include "base/error.h"
#include "base/lesser.h"

enum {
    FEW_ROWS = 256,
    FEW_BYTES = 64 * 1024,
    FEW_IDS = 1000,
    FINISH_BYTES = 384 * 1024
};

static int is_backlog(const struct inbox_fill *f)
{
    return f->rows > FEW_ROWS || f->bytes > FEW_BYTES;
}

/* Is the free space above min_free_bytes at most half of the reserve plus
 * `extra`?  Returns 0 if the reserve is too small for a message, because then
 * something other than the database has filled the disk. */
static int takes_reserve(const struct room *r, int64_t extra)
{
    int64_t reserve = room_reserve(r);
    /* This counts as free, because the spare file and the database file release
     * it as the disk fills. */
    int64_t held_back =
        r->spare_share +
        greater(r->ahead_bytes - (int64_t)2 * DB_AHEAD_BYTES, 0);

    return reserve >= lesser(r->max_payload, DB_AHEAD_BYTES) &&
           postbag__room_is_below(r, extra - reserve / 2 - held_back);
}

/* Is there space to finish a row of this size later?  That needs space in the
 * WAL, which gets only what the database file's share of the disk leaves. */
static int can_finish(const struct room *r, int64_t bytes)
{
    int64_t margin = lesser(FINISH_BYTES, r->disk_size_bytes / 8);

    return r->is_copy_on_write
               ? 3 * bytes + margin <= r->disk_free_bytes
               : bytes + margin <= r->free_page_bytes + r->growth_bytes;
}

/* The ids of done commands are never deleted to free space, so many of them
 * count as a backlog. */
int postbag__inbox_check_room(
    struct room *r, const struct inbox_fill *fill, int64_t bytes)
{
    int has_backlog = is_backlog(fill);
    int64_t ids = fill->done_rows * INBOX_ROW_BYTES;
    int64_t taken = fill->bytes + fill->rows * INBOX_ROW_BYTES;
    int err = postbag__db_check_room(r->db, r->port, bytes);

    if (err != POSTBAG_OK || (!has_backlog && fill->done_rows <= FEW_IDS))
        return err;
    err = postbag__room_measure(r);
    if (err != POSTBAG_OK || r->bytes < 0 ||
        (!has_backlog && ids < r->page_bytes / 8))
        return err;
    taken += greater(ids - r->page_bytes / 2, 0);
    if (can_finish(r, bytes) && !takes_reserve(r, taken / 2))
        return POSTBAG_OK;
    return postbag__fail(&r->db->fault, POSTBAG_ENOSPC,
        "the disk is full: what is left is needed to empty the inbox, and for "
        "the outbox");
}

int postbag__inbox_check_reply_room(struct room *r)
{
    struct inbox_fill kept = {0};
    int err = postbag__add_kept_replies(r->db, &kept);

    if (err != POSTBAG_OK || !is_backlog(&kept))
        return err;
    err = postbag__room_measure(r);
    if (err != POSTBAG_OK || !takes_reserve(r, 0))
        return err;
    return postbag__fail(&r->db->fault, POSTBAG_ENOSPC,
        "the disk is full: commands wait until the kept replies are sent");
}
