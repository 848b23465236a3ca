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

/* Returns the space that is enough to checkpoint a WAL of SQLite's default length
 * (1000 pages) into the database file. */
static int64_t share_bytes(const struct room *r)
{
    return db_scale((int64_t)5 * 1024 * 1024, r->page_size);
}

/* Returns the spare file's size while the disk is not full.  The file has two
 * parts.  `last` is kept for a DELETE on a full disk.  The other part is kept for
 * a checkpoint, and is the smaller of `half` and `most`.  `unused` limits both
 * parts, so that the file does not get puts refused sooner. */
static int64_t usual_size(const struct spare *s, const struct room *r)
{
    int64_t last = postbag__room_last_spare(r);
    /* The space that would be free if the spare file held only `last`. */
    int64_t left = r->disk_free_bytes + r->spare_bytes - last;
    /* Enough for a WAL of default length.  A large disk gives a sixteenth of its
       free space instead, unless the disk is in RAM. */
    int64_t most =
        greater(share_bytes(r), r->is_in_ram ? 0 : left / 16) / r->databases;
    /* A checkpoint needs as much space as the WAL can take, so half of the total
       is set aside.  The part that the database file preallocates is
       subtracted. */
    int64_t half = (left + r->wal_bytes + r->ahead_bytes) / 2 / r->databases -
                   greater(r->ahead_bytes, SPARE_AHEAD_BYTES(r));
    /* The most that leaves the free space a margin above the level at which bulk
       puts are refused.  It is negative if not even `last` fits. */
    int64_t unused = left - r->bulk_floor - 2 * SPARE_AHEAD_BYTES(r);
    int64_t size =
        last +
        lesser(greater(lesser(half, s->has_no_share ? 0 : most), 0), unused);

    /* What the file already holds of `last` is not given up here. */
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

/* Has the database filled the disk?  That is so if its preallocated space and
 * free pages are nearly used up, and even truncating the WAL would leave little
 * space. */
static int is_exhausted(const struct room *r)
{
    int64_t unused = r->ahead_bytes + r->spare_share + r->free_page_bytes;

    return unused < DB_AHEAD_BYTES &&
           r->disk_free_bytes + r->wal_bytes + greater(unused, 0) <
               (int64_t)2 * DB_AHEAD_BYTES;
}

/* Returns the spare file's size once the database has filled the disk.  An
 * application that keeps inserting would at once use up whatever is freed.  So
 * the file is freed in parts, at growing intervals.  Half of `last` stays, so
 * that `postbag purge` can still run. */
static int64_t size_when_exhausted(
    struct spare *s, const struct room *r, int64_t now_us)
{
    int64_t last = postbag__room_last_spare(r);

    if (now_us < s->release_us || r->spare_bytes <= last / 2)
        return r->spare_bytes;
    s->pause_us =
        lesser(greater(4 * s->pause_us, FIRST_PAUSE_US), LONGEST_PAUSE_US);
    s->release_us = now_us + s->pause_us;
    /* The first call only starts the wait. */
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
    /* The space that the next checkpoint lacks.  ahead_bytes is negative if the
       database file must grow to hold all committed pages. */
    int64_t lack = -r->ahead_bytes - r->disk_free_bytes;

    if (is_exhausted(r))
        return s->releases_all ? 0 : size_when_exhausted(s, r, now_us);
    if (lack > 0)
        return greater(r->spare_bytes - lack - STEP_BYTES / 4, 0);
    /* The database file has free pages, as after a DELETE, but the WAL has almost
       no space.  Give the WAL some, since the checkpoint can use those pages. */
    if (r->free_page_bytes >= SPARE_AHEAD_BYTES(r) &&
        r->disk_free_bytes + r->wal_bytes < DB_AHEAD_BYTES)
        return greater(r->spare_bytes - STEP_BYTES, 0);
    /* Keep the size while the database file has yet to grow, or the WAL is very
       long.  Free space is then low only until a checkpoint lets the WAL
       shrink. */
    if (r->spare_bytes > 0 &&
        (r->ahead_bytes < 0 || r->wal_bytes > r->disk_free_bytes +
                                                  r->spare_bytes +
                                                  share_bytes(r)))
        return r->spare_bytes;
    return usual_size(s, r);
}

/* Shrinks the spare file to `size`, and grows the database file into the freed
 * space, so that it can hold all committed pages.  The write lock keeps the WAL
 * from taking that space first. */
static int lend(const struct room *r, struct shared *shared, int64_t size)
{
    /* What the database file will still lack after the spare file has shrunk.
       The file grows to its pages minus this amount, in whole pages. */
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

/* Of the `open` space, the WAL may take up to its default length.  If the spare
 * file is smaller than that, the database can grow only by the spare file plus
 * what the WAL leaves.  ahead_bytes counts as open to the WAL, because another
 * program's checkpoint truncates the database file. */
int64_t postbag__spare_growth_limit(const struct room *r)
{
    int64_t open = r->disk_free_bytes + r->wal_bytes + r->ahead_bytes;
    int64_t wal = lesser(open, share_bytes(r));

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
