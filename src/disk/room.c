/* SPDX-License-Identifier: MIT */
/* See room.h. */
#include "disk/room.h"

#include <assert.h>

#include "base/abi.h"
#include "base/error.h"
#include "base/lesser.h"
#include "schema/meta_keys.h"

enum {
    MARGIN_BYTES = 128 * 1024,
    DRAIN_BYTES = 32 * 1024,
    MIB = 1024 * 1024,
    /* Preallocation may round the database file's size up by this much. */
    ROUNDING_BYTES = 128 * 1024
};

/* a - b, but at least 0. */
static int64_t less(int64_t a, int64_t b)
{
    return a > b ? a - b : 0;
}

int postbag__room_set(struct db *db, uint32_t min_free_bytes)
{
    int64_t now = 0;
    int err = postbag__db_meta(db, META_MIN_FREE_BYTES, &now);

    if (err != POSTBAG_OK || now == (int64_t)min_free_bytes)
        return err;
    err = postbag__begin(db, DB_FULL);
    if (err == POSTBAG_OK)
        err = SQL_RUN(db,
            "INSERT OR REPLACE INTO outbox_meta"
            " VALUES ('" META_MIN_FREE_BYTES "', ?1)",
            SQL_INT(min_free_bytes));
    return postbag__db_end(db, err);
}

int postbag__room_init(
    struct room *r, struct db *db, const struct postbag_port *port)
{
    *r = (struct room){.db = db,
        .port = port,
        .is_copy_on_write =
            POSTBAG__PORT_HAS(port, is_copy_on_write) &&
            port->is_copy_on_write(port->ctx, postbag__db_path(db)),
        .databases = 1,
        .disk_free_bytes = -1,
        .bytes = -1};
    return SQL_GET(db, "PRAGMA main.page_size", SQL_TO(&r->page_size));
}

int64_t postbag__resize_spare(
    const struct postbag_port *port, struct db *db, int64_t bytes)
{
    return POSTBAG__PORT_HAS(port, resize_spare)
               ? port->resize_spare(port->ctx, postbag__db_path(db), bytes)
               : 0;
}

/* Returns how much of the spare file is kept so that a DELETE can run on a full
 * disk.  Returns 0 if the disk is smaller than eight messages of the largest
 * size. */
int64_t postbag__room_last_spare(const struct room *r)
{
    return r->disk_size_bytes < 8 * r->max_payload
               ? 0
               : lesser(r->disk_size_bytes / 16, (int64_t)2 * MIB) /
                     r->databases;
}

/* Measures the database's files, and adds the reserve to r->bulk_floor.  The
 * reserve is the space that bulk puts must leave for urgent messages.
 *
 * The reserve grows with the stored data.  It is 0 for a nearly empty database, so
 * it cannot block the first puts. */
static int measure_files(struct room *r)
{
    int64_t pages = 0;
    int err;

    r->page_bytes = r->ahead_bytes = r->wal_bytes = 0;
    r->spare_bytes = r->spare_share = 0;
    if (r->disk_free_bytes >= r->min_free_bytes + ROOM_VAST_BYTES)
        return POSTBAG_OK;
    err = postbag__db_pragma(r->db, "main.page_count", &pages);
    if (err == POSTBAG_OK)
        err = postbag__wal_bytes(r->db, &r->wal_bytes);
    r->page_bytes = pages * r->page_size;
    r->ahead_bytes = postbag__db_file_bytes(r->db) - r->page_bytes;
    r->spare_bytes = postbag__resize_spare(r->port, r->db, -1);
    r->spare_share = less(r->spare_bytes, postbag__room_last_spare(r));
    r->bulk_floor += lesser(
        MIB, less(r->page_bytes + r->wal_bytes, r->free_page_bytes + MIB) / 16);
    return err;
}

/* Sets two limits that let the relay go on working when the disk is full:
 * - r->growth_bytes limits the database's growth, so that the WAL always has space
 *   for the largest message.  Space that the database file takes is lost to the
 *   WAL, because deleting rows only frees pages inside that file.
 * - r->put_bytes limits what puts may add, so that the relay can still copy the
 *   largest message to outbox_held.
 *
 * On a tiny disk, less is kept free.  At most a third of the space that Postbag can
 * use is kept for the WAL, and at most a fifth for the copy in outbox_held. */
static void leave_working_space(struct room *r)
{
    int64_t hold = r->max_payload +
                   2 * db_header_bytes(r->max_payload, r->page_size) +
                   db_scale(DRAIN_BYTES, r->page_size);
    int64_t wal = hold + ROUNDING_BYTES;
    int64_t all =
        r->disk_free_bytes + r->page_bytes + r->ahead_bytes + r->wal_bytes;

    r->growth_bytes = r->put_bytes = INT64_MAX / 2;
    if (r->is_copy_on_write || r->disk_free_bytes >= 3 * wal)
        return;
    r->growth_bytes = less(all, r->page_bytes + lesser(wal, all / 3));
    r->put_bytes =
        less(r->free_page_bytes + r->growth_bytes, lesser(hold, all / 5));
}

/* Returns the room: the free space that messages can use.  Normally that includes
 * the free pages inside the database.
 *
 * A copy-on-write file system needs new disk space even to reuse a free page.  So
 * the room there must not exceed the free disk space.  Yet a purge frees only
 * pages, and it must still increase the room, or puts would stay refused.
 *
 * So on such a file system, `margin` bytes of the free disk space are held back.
 * Free pages are then added to the room, but only up to `margin` bytes. */
static int64_t room_of(const struct room *r)
{
    int64_t margin =
        lesser(MARGIN_BYTES + 2 * r->max_payload, r->disk_size_bytes / 4);

    if (r->is_copy_on_write)
        return less(r->disk_free_bytes, less(margin, r->free_page_bytes));
    return lesser(r->disk_free_bytes + r->free_page_bytes,
        r->put_bytes + r->min_free_bytes);
}

int postbag__room_measure(struct room *r)
{
    struct postbag_room disk = {0};
    int64_t min_free_bytes = 0;
    int64_t max_payload = 0;
    int64_t free_pages = 0;
    int err = SQL_GET(r->db,
        "SELECT (SELECT value FROM main.outbox_meta"
        "  WHERE key = '" META_MIN_FREE_BYTES "'),"
        " (SELECT value FROM main.outbox_meta"
        " WHERE key = '" META_MAX_PAYLOAD "')",
        SQL_TO(&min_free_bytes), SQL_TO(&max_payload));

    if (err != POSTBAG_OK)
        return err;
    /* Any program can store min_free_bytes, so clamp it to prevent an overflow
       in sums. */
    r->min_free_bytes = lesser(less(min_free_bytes, 0), INT64_C(1) << 52);
    r->bulk_floor = r->min_free_bytes;
    r->max_payload = (uint32_t)max_payload;
    if (postbag__db_path(r->db)[0] == '\0' ||
        !POSTBAG__PORT_HAS(r->port, room) ||
        r->port->room(r->port->ctx, postbag__db_path(r->db), &disk) !=
            POSTBAG_OK)
        disk = (struct postbag_room){.free_bytes = -1};
    r->disk_free_bytes = r->bytes = disk.free_bytes;
    r->disk_size_bytes = disk.size_bytes;
    r->is_in_ram = disk.is_in_ram != 0;
    if (disk.free_bytes < 0)
        return POSTBAG_OK;
    err = SQL_GET(r->db, "PRAGMA main.freelist_count", SQL_TO(&free_pages));
    if (err != POSTBAG_OK)
        return err;
    r->free_page_bytes = free_pages * r->page_size;
    err = measure_files(r);
    leave_working_space(r);
    r->bytes = room_of(r);
    assert(room_reserve(r) >= 0 && room_reserve(r) <= MIB);
    assert(r->bytes <=
           r->disk_free_bytes + (r->is_copy_on_write ? 0 : r->free_page_bytes));
    return err;
}

int postbag__room_is_below(const struct room *r, int64_t extra)
{
    return r->min_free_bytes != 0 && r->bytes >= 0 &&
           r->bytes <= r->bulk_floor + extra;
}

int64_t postbag__room_hysteresis(const struct room *r)
{
    return lesser(r->min_free_bytes / 8, MIB);
}

int postbag__room_is_short(const struct room *r)
{
    return r->disk_free_bytes >= 0 &&
           r->disk_free_bytes < r->min_free_bytes + ROOM_AMPLE_BYTES;
}

/* Returns OK if the disk has space for a message of this size, and for the
 * checkpoint after its commit.  Otherwise returns ENOSPC or another error. */
static int check_message(struct room *r, int64_t bytes)
{
    int64_t lack = less(bytes, r->free_page_bytes);
    int64_t growth = lack + lesser(lack, DB_AHEAD_BYTES);
    int64_t frames = 0;
    int err = postbag__db_check_room(r->db, r->port, bytes);

    if (err == POSTBAG_OK && bytes > r->put_bytes)
        return POSTBAG_ENOSPC;
    if (err != POSTBAG_OK || !r->is_copy_on_write)
        return err;
    /* On a copy-on-write file system, every write takes new disk space.  So there
     * must be free space for three things:
     * - The checkpoint of the pages that are now in the WAL.
     * - Two copies of the message: one in the WAL, and one in the database file.
     * - A put after a later purge.  A purge frees only pages inside the database, and
     *   writing to those pages takes new disk space again.  So a message that
     *   enlarges the database file must leave `growth` bytes free for that put. */
    err = postbag__wal_frames(r->db, &frames);
    return err == POSTBAG_OK && r->disk_free_bytes <
                                    frames * r->page_size + 2 * bytes + growth
               ? POSTBAG_ENOSPC
               : err;
}

int postbag__room_check(
    struct room *r, int64_t now_us, int64_t bytes, int is_urgent)
{
    int is_near =
        r->disk_free_bytes >= 0 &&
        r->disk_free_bytes - 3 * bytes < r->min_free_bytes + ROOM_AMPLE_BYTES;
    int err = POSTBAG_OK;

    if (is_near || now_us >= r->refresh_us) {
        err = postbag__room_measure(r);
        r->refresh_us = err == POSTBAG_OK ? now_us + ROOM_REFRESH_US : 0;
    }
    if (err != POSTBAG_OK || r->bytes < 0)
        return err;
    if (postbag__room_is_below(r, is_urgent ? -room_reserve(r) : 0))
        return postbag__fail(&r->db->fault, POSTBAG_EFULL,
            "outbox is full: %lld bytes are free on the file system%s,"
            " min_free_bytes is %lld%s",
            (long long)r->bytes,
            r->is_copy_on_write ? " for new pages" : " and in the database",
            (long long)r->min_free_bytes,
            r->bytes > r->min_free_bytes
                ? ", and the rest is kept for priority 1 to 3"
                : "");
    if (r->disk_free_bytes < 3 * bytes + ROOM_AMPLE_BYTES)
        err = check_message(r, bytes);
    if (err != POSTBAG_ENOSPC)
        return err;
    return postbag__fail(&r->db->fault, POSTBAG_EFULL,
        "outbox is full: a message of %lld bytes needs room in the WAL and in"
        " the database, and %lld bytes are free on the file system",
        (long long)bytes, (long long)r->disk_free_bytes);
}

/* Frees disk space by shrinking the spare file.  Returns 1 if the file got
 * smaller. */
int postbag__room_shrink_spare(struct room *r)
{
    /* How many bytes a put may take from the spare file.  One part of that file is
     * kept for a DELETE, and only the rest (r->spare_share) is available.  The next
     * checkpoint has priority: if r->ahead_bytes is negative, the checkpoint needs
     * -r->ahead_bytes of that rest to grow the database file. */
    int64_t unused = r->spare_share + lesser(r->ahead_bytes, 0);

    if (unused > MARGIN_BYTES)
        unused /= 2;
    return unused > 0 && postbag__resize_spare(r->port, r->db,
                             r->spare_bytes - unused) < r->spare_bytes;
}

/* Returns how close the disk is to its limit, as min_free / free_bytes in
 * thousandths.  The result is rounded down, so that it reaches 1000 only when
 * the free space has fallen to min_free. */
static int64_t fill(int64_t min_free, int64_t free_bytes)
{
    if (free_bytes < 0)
        return 0;
    return free_bytes == 0 || free_bytes <= min_free
               ? 1000
               : min_free * 1000 / free_bytes;
}

int postbag__room_fill(struct room *r, struct postbag_pressure *out)
{
    int err = postbag__room_measure(r);

    out->min_free_bytes = r->min_free_bytes;
    out->free_bytes = r->bytes;
    out->size_bytes = r->disk_size_bytes;
    out->free_fill = r->min_free_bytes == 0 ? 0 : fill(r->bulk_floor, r->bytes);
    return err;
}
