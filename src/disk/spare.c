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

/* More than a WAL of SQLite's default length can add to the file. */
static int64_t share_bytes(const struct room *r)
{
    return db_scale((int64_t)5 * 1024 * 1024, r->page_size);
}

/* The share is half of the remaining space, or less if that would cause puts to
 * be refused sooner. */
static int64_t usual_size(const struct spare *s, const struct room *r)
{
    int64_t last = postbag__room_last_spare(r);
    int64_t left = r->disk_free_bytes + r->spare_bytes - last;
    int64_t most =
        greater(share_bytes(r), r->is_in_ram ? 0 : left / 16) / r->databases;
    int64_t half = (left + r->wal_bytes + r->ahead_bytes) / 2 / r->databases -
                   greater(r->ahead_bytes, SPARE_AHEAD_BYTES(r));
    int64_t unused = left - r->bulk_floor - 2 * SPARE_AHEAD_BYTES(r);
    int64_t size =
        last +
        lesser(greater(lesser(half, s->has_no_share ? 0 : most), 0), unused);

    size = greater(size, lesser(last, r->spare_bytes));
    /* Growing the file causes no refusal. */
    assert(size <= r->spare_bytes ||
           r->disk_free_bytes - (size - r->spare_bytes) >=
               r->bulk_floor + 2 * SPARE_AHEAD_BYTES(r));
    /* Small changes are skipped, since each writes to the file system's journal. */
    return size != last && size > r->spare_bytes - STEP_BYTES &&
                   size < r->spare_bytes + r->spare_bytes / 8 + STEP_BYTES
               ? r->spare_bytes
               : size;
}

/* The pages have taken the space ahead, and cutting the WAL would free little. */
static int is_exhausted(const struct room *r)
{
    int64_t unused = r->ahead_bytes + r->spare_share + r->free_page_bytes;

    return unused < DB_AHEAD_BYTES &&
           r->disk_free_bytes + r->wal_bytes + greater(unused, 0) <
               (int64_t)2 * DB_AHEAD_BYTES;
}

/* An application that keeps inserting would take all of the rest at once.  So
 * it is released in parts, at growing intervals, and half stays for `postbag
 * purge`. */
static int64_t size_when_exhausted(
    struct spare *s, const struct room *r, int64_t now_us)
{
    int64_t last = postbag__room_last_spare(r);

    if (now_us < s->release_us || r->spare_bytes <= last / 2)
        return r->spare_bytes;
    s->pause_us =
        lesser(greater(4 * s->pause_us, FIRST_PAUSE_US), LONGEST_PAUSE_US);
    s->release_us = now_us + s->pause_us;
    if (s->pause_us == FIRST_PAUSE_US)
        return r->spare_bytes;
    return greater(
        r->spare_bytes - greater(last / 8, -r->ahead_bytes), last / 2);
}

static int64_t wanted_size(
    struct spare *s, const struct room *r, int64_t now_us)
{
    int64_t lack = -r->ahead_bytes - r->disk_free_bytes;

    if (is_exhausted(r))
        return s->releases_all ? 0 : size_when_exhausted(s, r, now_us);
    if (lack > 0)
        return greater(r->spare_bytes - lack - STEP_BYTES / 4, 0);
    /* after rows are deleted, the checkpoint can use their free pages */
    if (r->free_page_bytes >= SPARE_AHEAD_BYTES(r) &&
        r->disk_free_bytes + r->wal_bytes < DB_AHEAD_BYTES)
        return greater(r->spare_bytes - STEP_BYTES, 0);
    /* a long WAL gives its own space back first */
    if (r->spare_bytes > 0 &&
        (r->ahead_bytes < 0 || r->wal_bytes > r->disk_free_bytes +
                                                  r->spare_bytes +
                                                  share_bytes(r)))
        return r->spare_bytes;
    return usual_size(s, r);
}

/* Moves space to the database file, so that it can take all pages.  The write
 * lock keeps the WAL from getting that space first. */
static int lend(const struct room *r, struct shared *shared, int64_t size)
{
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

/* ahead_bytes counts as available to the WAL, because another program's
 * checkpoint truncates the database file. */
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
