/* SPDX-License-Identifier: MIT */
#include "inbox/inbox_room.h"

#include "base/error.h"
#include "base/lesser.h"

enum {
    /* The inbox has a backlog if it exceeds FEW_ROWS or FEW_BYTES.  Both count
     * unfinished commands, and replies that wait for room in the outbox. */
    FEW_ROWS = 256,
    FEW_BYTES = 64 * 1024,
    /* A done command keeps its id in the inbox, so that duplicates are detected.
     * Up to FEW_IDS such ids never count as a backlog.  The value equals
     * INBOX_KEEP_NEWEST, because the inbox keeps that many commands however old
     * they are. */
    FEW_IDS = 1000,
    /* Marking a command as done may need this much disk space, in addition to the
     * size of its row. */
    FINISH_MARGIN_BYTES = 384 * 1024
};

static int is_backlog(const struct inbox_fill *f)
{
    return f->rows > FEW_ROWS || f->bytes > FEW_BYTES;
}

/*
 * Returns 1 if the inbox is about to use the space that is kept for alarms.
 *
 * Bulk puts stop when the free space falls to bulk_floor.  The space between
 * min_free_bytes and bulk_floor is the *reserve* for alarms and commands
 * (disk/room.h).  A backlog in the inbox may use the upper half of the reserve.
 * The lower half stays for alarms:
 *
 *     0 ... min_free_bytes ... alarms only ... inbox too ... bulk_floor
 *                          |<----------- the reserve ---------->|
 *
 * "About to" means that at most `headroom` bytes are free above that lower
 * half.
 */
static int reaches_alarm_space(const struct room *r, int64_t headroom)
{
    int64_t reserve = room_reserve(r);
    int64_t inbox_half = reserve / 2;
    /* Count preallocated space as free, because the relay releases it as the disk
     * fills.  The spare file can release r->spare_share bytes.  The database file
     * can release r->ahead_bytes, except for about 2 * DB_AHEAD_BYTES.  It keeps
     * that amount even on a full disk: half as its usual preallocation, and half to
     * checkpoint a small WAL (see file_share in disk/disk_space.c). */
    int64_t file_surplus = r->ahead_bytes - (int64_t)2 * DB_AHEAD_BYTES;
    int64_t releasable = r->spare_share + greater(file_surplus, 0);

    /* The reserve for alarms and commands grows with the database.  If it cannot
     * hold even one message, the database is still small.  A full disk is then due
     * to other files, so limiting the inbox would not help. */
    if (reserve < lesser(r->max_payload, DB_AHEAD_BYTES))
        return 0;
    /* The space for alarms lies below bulk_floor - inbox_half.  So we test:
     *
     *     room + releasable <= bulk_floor - inbox_half + headroom
     *
     * postbag__room_is_below has the room on the left and bulk_floor on the
     * right.  Its argument is the sum of the other terms, moved to the right. */
    return postbag__room_is_below(r, headroom - inbox_half - releasable);
}

/*
 * Returns 1 if there is space to store a row of this size, and also to mark it as
 * done later.
 *
 * Marking the row as done needs space in the WAL, so the database file must not
 * take the whole disk.  The database file may grow by only r->growth_bytes.  So the
 * row must fit into the database's free pages plus r->growth_bytes.
 */
static int can_finish(const struct room *r, int64_t bytes)
{
    int64_t margin = lesser(FINISH_MARGIN_BYTES, r->disk_size_bytes / 8);

    /* On a copy-on-write file system each write takes new space.  The row is
       written up to three times: to the WAL, to the database file, and to the WAL
       again when it is updated. */
    if (r->is_copy_on_write)
        return 3 * bytes + margin <= r->disk_free_bytes;
    return bytes + margin <= r->free_page_bytes + r->growth_bytes;
}

/* If few commands wait, the new row only has to fit.  With a backlog of commands,
 * there must also be space to mark the row as done, and space for the outbox. */
int postbag__inbox_check_room(
    struct room *r, const struct inbox_fill *fill, int64_t bytes)
{
    int has_backlog = is_backlog(fill);
    int err = postbag__db_check_room(r->db, r->port, bytes);

    if (err != POSTBAG_OK || (!has_backlog && fill->done_rows <= FEW_IDS))
        return err;
    err = postbag__room_measure(r);
    if (err != POSTBAG_OK || r->bytes < 0) /* the free space is unknown */
        return err;

    /*
     * The ids of done commands are never deleted to free space, so they can fill
     * the disk too.  The more space they take, the stricter the check is:
     * - Up to FEW_IDS ids are ignored (checked above).
     * - If the ids take an eighth of the database, they count as a backlog.  New
     *   commands may then not use the space that is reserved for alarms.
     * - If they take more than half of the database, new commands must also leave
     *   extra space for the outbox (see below).
     */
    int64_t id_bytes = fill->done_rows * INBOX_ROW_BYTES;
    if (!has_backlog && id_bytes < r->page_bytes / 8)
        return POSTBAG_OK;

    /*
     * For every two bytes that the inbox uses, one byte must stay free for the
     * outbox.  Two kinds of use count:
     * - open_bytes: the unfinished commands.
     * - excess_id_bytes: the amount by which the ids of done commands exceed half
     *   of the database's size.
     */
    int64_t open_bytes = fill->bytes + fill->rows * INBOX_ROW_BYTES;
    int64_t excess_id_bytes = greater(id_bytes - r->page_bytes / 2, 0);
    int64_t outbox_headroom = (open_bytes + excess_id_bytes) / 2;
    if (can_finish(r, bytes) && !reaches_alarm_space(r, outbox_headroom))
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
    if (err != POSTBAG_OK || !reaches_alarm_space(r, 0))
        return err;
    return postbag__fail(&r->db->fault, POSTBAG_ENOSPC,
        "the disk is full: commands wait until the kept replies are sent");
}
