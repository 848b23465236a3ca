/* SPDX-License-Identifier: MIT */
/* See spare.h. */
#include "disk/spare.h"

#include <assert.h>

#include "base/abi.h"
#include "base/lesser.h"
#include "db/write_turn.h"
#include "disk/room.h"

enum {
    BLOCK_BYTES = 4096,
    STEP_BYTES = 128 * 1024,
    GROW_RETRY_US = 60 * 1000 * 1000,
    FIRST_PAUSE_US = 2 * 1000 * 1000,
    LONGEST_PAUSE_US = 1800 * 1000 * 1000
};

/* Returns how much space a checkpoint needs to copy a WAL of SQLite's default
 * length (1000 pages) into the database file. */
static int64_t share_bytes(const struct room *r)
{
    return db_scale((int64_t)5 * 1024 * 1024, r->page_size);
}

/* Returns the size that the spare file should have while the disk is not full.
 * That size is the sum of two parts:
 * - space for a DELETE on a full disk (variable `last`);
 * - space for a checkpoint (the smaller of the variables `half` and `most`).
 *
 * The result is less than that sum if the spare file would otherwise take space
 * that puts need. */
static int64_t usual_size(const struct spare *s, const struct room *r)
{
    int64_t last = postbag__room_last_spare(r);
    /* The disk space that would be free if the spare file had only `last` bytes. */
    int64_t left = r->disk_free_bytes + r->spare_bytes - last;
    /* The most that the spare file may hold for a checkpoint.  Normally that is
     * enough for a WAL of default length.  If a sixteenth of the free space (`left`)
     * is more, the limit rises to that amount, unless the disk is in RAM. */
    int64_t most =
        greater(share_bytes(r), r->is_in_ram ? 0 : left / 16) / r->databases;
    /* How much the spare file should hold for a checkpoint.  A checkpoint can
     * enlarge the database file by as much as the WAL's size.  So the WAL may take
     * only half of the available space, and the checkpoint needs the other half.
     * Subtract the space that is preallocated in the database file, because the
     * checkpoint can use that too. */
    int64_t half = (left + r->wal_bytes + r->ahead_bytes) / 2 / r->databases -
                   greater(r->ahead_bytes, SPARE_AHEAD_BYTES(r));
    /* The space that puts do not need, which can be negative.  The spare file may
     * grow only until its size is last + unused.  A larger file would bring the
     * free space too close to r->bulk_floor, where bulk puts are refused. */
    int64_t unused = left - r->bulk_floor - 2 * SPARE_AHEAD_BYTES(r);
    int64_t size =
        last +
        lesser(greater(lesser(half, s->has_no_share ? 0 : most), 0), unused);

    /* Never shrink the file below `last` here. */
    size = greater(size, lesser(last, r->spare_bytes));
    /* The spare file never grows so far that puts would be refused. */
    assert(size <= r->spare_bytes ||
           r->disk_free_bytes - (size - r->spare_bytes) >=
               r->bulk_floor + 2 * SPARE_AHEAD_BYTES(r));
    /* Keep the current size if the change is small, since each resize writes to
       the file system's journal. */
    return size != last && size > r->spare_bytes - STEP_BYTES &&
                   size < r->spare_bytes + r->spare_bytes / 8 + STEP_BYTES
               ? r->spare_bytes
               : size;
}

/* Returns 1 if the database has filled the disk, which means both of these:
 * - Its preallocated space and its free pages are nearly used up.
 * - Little space would be free even after truncating the WAL. */
static int is_exhausted(const struct room *r)
{
    int64_t unused = r->ahead_bytes + r->spare_share + r->free_page_bytes;

    return unused < DB_AHEAD_BYTES &&
           r->disk_free_bytes + r->wal_bytes + greater(unused, 0) <
               (int64_t)2 * DB_AHEAD_BYTES;
}

/* Returns the size that the spare file should have once the database has filled the
 * disk.  The file shrinks in steps, at growing intervals.  If it shrank all at
 * once, an application that keeps inserting would quickly use up the freed space.
 *
 * `last` is the space that is reserved for a DELETE on a full disk.  The file
 * always keeps half of it, so that `postbag purge` can still run. */
static int64_t size_when_exhausted(
    struct spare *s, const struct room *r, int64_t now_us)
{
    int64_t last = postbag__room_last_spare(r);

    if (now_us < s->release_us || r->spare_bytes <= last / 2)
        return r->spare_bytes;
    s->pause_us =
        lesser(greater(4 * s->pause_us, FIRST_PAUSE_US), LONGEST_PAUSE_US);
    s->release_us = now_us + s->pause_us;
    /* Each step of shrinking follows a pause.  The first pause has only just begun,
     * so free nothing yet. */
    if (s->pause_us == FIRST_PAUSE_US)
        return r->spare_bytes;
    return greater(
        /* Free an eighth of `last`, or more if the next checkpoint needs more. */
        r->spare_bytes - greater(last / 8, -r->ahead_bytes), last / 2);
}

/* Returns the size that the spare file should have now. */
static int64_t wanted_size(
    struct spare *s, const struct room *r, int64_t now_us)
{
    /* A negative ahead_bytes means that the next checkpoint must enlarge the
     * database file by that amount.  `lack` is the disk space that is missing for
     * this growth. */
    int64_t lack = -r->ahead_bytes - r->disk_free_bytes;

    if (is_exhausted(r))
        return s->releases_all ? 0 : size_when_exhausted(s, r, now_us);
    if (lack > 0)
        return greater(r->spare_bytes - lack - STEP_BYTES / 4, 0);
    /* If the WAL has almost no space, shrink the spare file to give the WAL more.
     * This is safe only if the next checkpoint can do without the spare file's
     * space.  So the database must have enough free pages for that checkpoint, as
     * it may after a DELETE. */
    if (r->free_page_bytes >= SPARE_AHEAD_BYTES(r) &&
        r->disk_free_bytes + r->wal_bytes < DB_AHEAD_BYTES)
        return greater(r->spare_bytes - STEP_BYTES, 0);
    /* Keep the current size if a checkpoint is outstanding.  There are two signs of
     * that: committed pages do not fit into the database file yet, or the WAL is
     * very long.  The checkpoint will change the free space, so a size that is
     * computed now would soon be wrong. */
    if (r->spare_bytes > 0 &&
        (r->ahead_bytes < 0 || r->wal_bytes > r->disk_free_bytes +
                                                  r->spare_bytes +
                                                  share_bytes(r)))
        return r->spare_bytes;
    return usual_size(s, r);
}

/* Shrinks the spare file to `size`.  Then grows the database file into the freed
 * space, to make room for the committed pages that are still only in the WAL.  The
 * write lock is held meanwhile, so that the WAL cannot take that space first. */
static int lend(const struct room *r, struct shared *shared, int64_t size)
{
    /* `lack` is the space that is still missing for the committed pages, even after
     * the spare file has shrunk.  If it is positive, the database file can grow
     * only part of the way. */
    int64_t lack = size - r->spare_bytes - r->disk_free_bytes - r->ahead_bytes;
    int err = postbag__turn_begin(
        r->db, shared, DB_NORMAL, shared == NULL ? 0 : TURN_POLL_MS);

    if (err != POSTBAG_OK)
        return err;
    (void)postbag__resize_spare(r->port, r->db, size);
    postbag__db_grow_to(
        r->db, r->page_bytes - greater(lack + r->page_size - 1, 0) /
                                   r->page_size * r->page_size);
    postbag__turn_release(r->db, shared);
    return 1;
}

int postbag__spare_step(struct spare *s, const struct room *r,
    struct shared *shared, int64_t now_us)
{
    int64_t size;

    if (r->bytes < 0)
        return 0;
    if (r->page_bytes == 0 || r->is_copy_on_write) {
        if (!s->is_deleted && postbag__resize_spare(r->port, r->db, -1) > 0)
            (void)postbag__resize_spare(r->port, r->db, 0);
        s->is_deleted = 1;
        return 0;
    }
    s->is_deleted = 0;
    size = wanted_size(s, r, now_us) / BLOCK_BYTES * BLOCK_BYTES;
    if (size < r->spare_bytes && r->ahead_bytes < 0)
        return lend(r, shared, size);
    if (size == r->spare_bytes ||
        (size > r->spare_bytes && now_us < s->grow_us))
        return 0;
    if (postbag__resize_spare(r->port, r->db, size) != r->spare_bytes)
        return 1;
    s->grow_us = now_us + GROW_RETRY_US;
    return 0;
}

/* Limits the database's growth to what a checkpoint can find space for.  While no
 * relay runs, the WAL can reach SQLite's default length before a checkpoint copies
 * it.  That checkpoint can grow the database file only into the spare file's space,
 * and into the disk space that the WAL has left free. */
int64_t postbag__spare_growth_limit(const struct room *r)
{
    /* The space that the WAL could take.  Preallocated space counts too, because a
     * checkpoint by another program releases it. */
    int64_t open = r->disk_free_bytes + r->wal_bytes + r->ahead_bytes;
    /* How large the WAL gets: it reaches its default length, unless it fills all of
     * `open` first. */
    int64_t wal = lesser(open, share_bytes(r));

    /* The checkpoint grows the database file by at most `wal` bytes.  If the spare
     * file can supply that much, no limit is needed. */
    return r->spare_bytes < wal ? r->spare_bytes + open - wal : 0;
}

int postbag__spare_adjust(
    struct db *db, const struct postbag_port *port, int releases_all)
{
    struct spare s = {.releases_all = releases_all};
    struct room r;
    int err;

    if (!POSTBAG__PORT_HAS(port, resize_spare))
        return POSTBAG_OK;
    err = postbag__room_init(&r, db, port);
    if (err == POSTBAG_OK)
        err = postbag__room_measure(&r);
    if (err == POSTBAG_OK)
        err = postbag__spare_step(&s, &r, NULL, 0);
    return err < 0 ? err : POSTBAG_OK;
}
