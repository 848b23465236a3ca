/* SPDX-License-Identifier: MIT */
/* See disk_space.h. */
#include "disk/disk_space.h"

#include <assert.h>

#include "base/lesser.h"
#include "disk/room.h"
#include "disk/spare.h"

enum {
    KIB = 1024,
    /* The relay needs room for a WAL of this size to drain the outbox. */
    LEAST_WAL_BYTES = 128 * KIB,
    SLACK_BYTES = 64 * KIB,
    /* Other programs fill and free the disk too.  So the free space is measured
     * even if we write nothing: every GUARDED_US on a nearly full disk, and
     * otherwise every IDLE_US. */
    GUARDED_US = 1000 * 1000,
    IDLE_US = 4 * 1000 * 1000,
    /* After a write has failed, the level is at least SPACE_LOW for this long. */
    LOW_US = 2 * 1000 * 1000
};

int postbag__disk_space_init(
    struct disk_space *s, struct db *db, struct shared *shared)
{
    int64_t auto_vacuum = 0;
    int err;

    *s = (struct disk_space){.db = db,
        .shared = shared,
        .wal_bytes = INT64_MAX,
        .wal_frames = INT64_MAX,
        .sure_bytes = -1,
        .measured_us = -IDLE_US};
    err = postbag__wal_prepared(db, &s->prepared_wal_bytes);
    if (err == POSTBAG_OK)
        err = postbag__db_pragma(db, "main.auto_vacuum", &auto_vacuum);
    s->may_shrink = auto_vacuum == 2 && s->prepared_wal_bytes == 0;
    return err == POSTBAG_OK ? postbag__room_init(&s->room, db, shared->port)
                             : err;
}

void postbag__disk_space_note_write(struct disk_space *s)
{
    s->is_stale = 1;
}

void postbag__disk_space_note_full(struct disk_space *s, int64_t now_us)
{
    s->low_until_us = now_us + LOW_US;
    s->measured_us = now_us - IDLE_US;
}

/* Returns the lowest value that the WAL's size limit may take.
 *
 * If postbag_prepare has allocated the WAL, the result is the size that its caller
 * requested, plus an eighth.  The eighth is added because postbag_prepare allocates
 * a little more than requested.
 *
 * Otherwise the result is half of the largest message size.  Half is enough,
 * because such a message can also use the space that is preallocated in the
 * database file.  The result is capped at an eighth of the disk, but is never less
 * than LEAST_WAL_BYTES. */
static int64_t least_wal_bytes(const struct disk_space *s)
{
    const struct room *r = &s->room;

    if (s->prepared_wal_bytes != 0)
        return s->prepared_wal_bytes + s->prepared_wal_bytes / 8;
    return greater(
        LEAST_WAL_BYTES, lesser(r->max_payload / 2, r->disk_size_bytes / 8));
}

/*
 * Returns how many bytes to preallocate for the database file, so that a checkpoint
 * finds space for new pages.  `ahead` is the amount that is preallocated now.
 *
 * The aim is to give the database file half of the available disk space, and the WAL
 * the other half.  The result is smaller if the database may not grow that far
 * (r->growth_bytes), or if puts need the space.
 */
static int64_t file_share(
    const struct disk_space *s, int64_t ahead, int64_t wal_bytes)
{
    const struct room *r = &s->room;
    /* How much we would like to preallocate.  A checkpoint can add as many bytes to
     * the database file as the WAL holds.  So the database file needs half of the
     * space that the two files can use.  The checkpoint can also fill the database's
     * free pages, so less is needed if there are any. */
    int64_t half =
        (r->disk_free_bytes + ahead + wal_bytes - r->free_page_bytes) / 2 /
        r->databases;
    /* The space that puts do not need, minus a safety margin.  Preallocating more
     * than this could leave so little free space that bulk puts are refused. */
    int64_t unused = ahead + r->bytes - r->bulk_floor -
                     postbag__room_hysteresis(r) - DB_AHEAD_BYTES - SLACK_BYTES;
    /* When puts need the space, reduce the result only down to this value.  It is
     * DB_AHEAD_BYTES, plus enough to checkpoint a WAL of minimal size. */
    int64_t floor = DB_AHEAD_BYTES + lesser(least_wal_bytes(s), wal_bytes);
    /* The least that we preallocate, even if puts need the space or r->growth_bytes
     * is lower.  The preallocated space and the free pages should add up to at least
     * DB_AHEAD_BYTES.
     *
     * A very full disk may not have that much.  We then settle for `half`, or for
     * what is already preallocated if that is more. */
    int64_t least =
        lesser(DB_AHEAD_BYTES - r->free_page_bytes, greater(half, ahead));

    return greater(
        lesser(lesser(half, r->growth_bytes), greater(unused, floor)),
        greater(least, 0));
}

/* Sets the WAL's size limit, and the length at which a checkpoint is due.
 * `capacity` is the largest size that the WAL could reach.  That is its current
 * size, plus the disk space that remains free after the preallocation for the
 * database file. */
static void limit_wal(struct disk_space *s, int64_t capacity)
{
    const struct room *r = &s->room;
    int64_t bytes = least_wal_bytes(s);

    /* Unless space is low, let the WAL grow to half of its usable capacity.  The
     * last r->bulk_floor bytes do not count as usable, because bulk puts are
     * refused once the room falls to r->bulk_floor. */
    if (s->level < SPACE_LOW)
        bytes = greater(bytes, (capacity - r->bulk_floor) / 2 / r->databases);
    /* Checkpoint at half of the limit, which leaves space for further commits. */
    s->wal_frames = greater(lesser(bytes, capacity) / 2 / r->page_size, 1);
    if (s->prepared_wal_bytes == 0)
        bytes = lesser(bytes, greater(capacity, LEAST_WAL_BYTES / 2));
    s->wal_bytes = bytes;
}

/* Divides a small disk between the database file and the WAL, and sets the
 * results in *s. */
static void divide_space(struct disk_space *s, int64_t now_us)
{
    const struct room *r = &s->room;
    /* Space for two messages of the largest size. */
    int64_t few_puts = 2 * (r->max_payload + SLACK_BYTES);
    /* The space that is preallocated for checkpoints, in the database file and in
       the spare file. */
    int64_t ahead = r->ahead_bytes + r->spare_share;
    int64_t share;

    /* Estimate how many bytes bulk puts may still add: the room above bulk_floor,
     * plus the preallocated space.  The database file always keeps about
     * 2 * DB_AHEAD_BYTES preallocated (see file_share), so subtract that. */
    s->bulk_bytes = r->bytes - r->bulk_floor +
                    greater(ahead - (int64_t)2 * DB_AHEAD_BYTES, 0);
    s->must_yield = s->bulk_bytes < lesser(few_puts, r->disk_size_bytes / 2);
    s->level = postbag__room_is_below(r, few_puts) || now_us < s->low_until_us
                   ? SPACE_LOW
                   : SPACE_SHORT;
    /* Decide whether the disk is so full that an oversized database file must
     * shrink at once.  The database's free pages do not count as free space here,
     * because the WAL cannot use them. */
    s->is_tight = r->disk_free_bytes < r->bulk_floor + few_puts;
    share = ahead;
    /* Estimate how many more bytes are certain to fit into the database.
     * Without preallocation, a row needs new space twice: in the WAL and in the
     * database file.  So at most half of the free space can become rows.  Count
     * only a third, to leave a margin. */
    s->sure_bytes = r->disk_free_bytes / 3;
    /* Preallocation is no use on a copy-on-write file system, where every write
       takes new blocks. */
    if (!r->is_copy_on_write) {
        share = file_share(s, ahead, r->wal_bytes);
        /* `share` is split between two files: the spare file holds r->spare_share
         * bytes, and the database file gets the rest.  If that rest is too small,
         * raise `share`.  The database file must get at least SPARE_AHEAD_BYTES, or
         * the result of file_share if that is less. */
        share = greater(
            share, r->spare_share + lesser(share, SPARE_AHEAD_BYTES(r)));
        /* Preallocate the rest of `share` in the database file.  Do not grow the
         * file by more than the free space, because such an attempt would fail
         * completely. */
        s->file_bytes =
            r->page_bytes +
            lesser(share - r->spare_share,
                r->ahead_bytes +
                    greater(r->disk_free_bytes - SLACK_BYTES / 2, 0));
        s->sure_bytes = greater(s->sure_bytes, ahead + r->free_page_bytes);
    }
    assert(!r->is_copy_on_write || s->file_bytes == 0);
    s->sure_bytes = lesser(s->sure_bytes, r->put_bytes);
    limit_wal(s, r->disk_free_bytes + r->wal_bytes + ahead - share);
}

/* Returns 1 if disk space is short.  During a shortage, this module preallocates
 * more than the usual DB_AHEAD_BYTES.  That extra space counts as free here.
 * Otherwise our own preallocation could keep the shortage from ever ending. */
static int is_short(const struct room *r)
{
    return postbag__room_is_short(r) &&
           r->disk_free_bytes + r->ahead_bytes + r->spare_share -
                   DB_AHEAD_BYTES <
               r->min_free_bytes + ROOM_AMPLE_BYTES;
}

int postbag__disk_space_measure_now(struct disk_space *s, int64_t now_us)
{
    /* Once the level is SPACE_FULL, it stays there until the room has grown by
     * `stay` extra bytes.  That keeps the level from switching back and forth,
     * which would cost a write each time. */
    int64_t stay =
        s->level == SPACE_FULL ? postbag__room_hysteresis(&s->room) : 0;
    int err;

    s->room.databases = 1 + (int64_t)atomic_load(&s->shared->neighbors);
    err = postbag__room_measure(&s->room);
    if (err != POSTBAG_OK)
        return err;
    s->level = SPACE_AMPLE;
    s->is_tight = s->must_yield = 0;
    s->file_bytes = 0;
    s->sure_bytes = -1;
    s->wal_bytes = s->wal_frames = INT64_MAX;
    if (is_short(&s->room) || postbag__room_is_below(&s->room, stay))
        divide_space(s, now_us);
    /* A write has failed although space looks ample.  Either a quota applies,
       or the port cannot measure the free space.  Keep the WAL small for a
       while. */
    if (s->level == SPACE_AMPLE && now_us < s->low_until_us) {
        s->level = SPACE_LOW;
        s->wal_bytes = least_wal_bytes(s);
    }
    if (postbag__room_is_below(&s->room, stay))
        s->level = SPACE_FULL;
    /* With ample space, nothing is limited. */
    assert(s->level != SPACE_AMPLE ||
           (s->file_bytes == 0 && s->sure_bytes == -1 &&
               s->wal_bytes == INT64_MAX && !s->must_yield));
    s->measured_us = now_us;
    s->is_stale = 0;
    return POSTBAG_OK;
}

/* Returns when to measure next.  If space is short, that is right after each
 * write, since a single write can fill the disk. */
int64_t postbag__disk_space_deadline(const struct disk_space *s)
{
    if (s->is_stale)
        return s->measured_us + (s->level == SPACE_AMPLE ? ROOM_REFRESH_US : 0);
    return s->level >= SPACE_LOW ? s->measured_us + GUARDED_US : INT64_MAX;
}

/* Measures the free space if postbag__disk_space_deadline has passed, or if the
 * last measurement is IDLE_US old.  The IDLE_US case needs no deadline of its own,
 * because even an idle engine takes a step every poll_ms. */
int postbag__disk_space_measure(struct disk_space *s, int64_t now_us)
{
    int err;

    if (now_us <
        lesser(postbag__disk_space_deadline(s), s->measured_us + IDLE_US))
        return 0;
    err = postbag__disk_space_measure_now(s, now_us);
    return err == POSTBAG_OK ? 1 : err;
}

int postbag__disk_space_resize_spare(struct disk_space *s, int64_t now_us)
{
    s->spare.has_no_share = s->file_bytes != 0;
    if (s->measured_us != now_us)
        return POSTBAG_OK;
    int resized = postbag__spare_step(&s->spare, &s->room, s->shared, now_us);
    return resized == 1 ? postbag__disk_space_measure_now(s, now_us) : resized;
}

/* A checkpoint that a reader cuts short skips pages.  If it extends the file past
 * one, that page has no disk space yet, although the file's size covers it. */
int postbag__disk_space_lend_for_holes(struct disk_space *s)
{
    enum { LEND_BYTES = 32 * 1024 };
    struct room *r = &s->room;

    if (postbag__room_measure(r) != POSTBAG_OK || r->bytes < 0 ||
        r->ahead_bytes < 0 || r->disk_free_bytes >= LEND_BYTES ||
        r->spare_bytes <= 0)
        return 0;
    return postbag__resize_spare(r->port, r->db,
               greater(r->spare_bytes - LEND_BYTES, 0)) < r->spare_bytes;
}

int postbag__disk_space_holds_spare_share(const struct disk_space *s)
{
    const struct room *r = &s->room;

    return s->spare.has_no_share && r->spare_bytes > 0 &&
           r->ahead_bytes > 2 * SPARE_AHEAD_BYTES(r);
}

int postbag__disk_space_fill_spare(struct disk_space *s)
{
    int err = postbag__room_measure(&s->room);

    if (err == POSTBAG_OK)
        err = postbag__spare_step(&(struct spare){0}, &s->room, NULL, 0);
    return err < 0 ? err : POSTBAG_OK;
}
