/* SPDX-License-Identifier: MIT */
/* See wal_file.h. */
#include "maintenance/wal_file.h"

#include "base/lesser.h"
#include "db/write_turn.h"

enum {
    FRAME_HEADER_BYTES = 24,
    /* The WAL file's usual size, in frames, is checkpoint_frames times this
     * factor. */
    USUAL_CHECKPOINTS = 4,
    /* A newly opened -shm file has space to index this many WAL frames. */
    FIRST_SHM_FRAMES = 4062,
    SHM_AHEAD_FRAMES = 2000,
    /* A WAL with no more data than this is not worth a commit that restarts it.
       That commit leaves one page, which is never larger. */
    SHORT_WAL_BYTES = 64 * 1024,
    RETRY_US = 5 * 1000 * 1000,
    SHORT_RETRY_US = 100 * 1000
};

/* Initialises `w`, and computes usual_bytes: the size that the WAL file may
 * keep without being truncated.
 *
 * postbag_prepare allocates the WAL file in advance, and such a file must not
 * be truncated.  So:
 * - usual_bytes is at least the prepared size that the database records.
 * - It is also at least postbag_prepare's default WAL size, because release
 *   0.1.0 did not record the size.
 * - It is then raised by an eighth, because postbag_prepare allocates a little
 *   more than requested. */
void postbag__wal_file_init(struct wal_file *w, struct checkpointer *c,
    const struct disk_space *space, uint32_t checkpoint_frames)
{
    int64_t bytes = USUAL_CHECKPOINTS * (int64_t)checkpoint_frames *
                    (c->page_size + FRAME_HEADER_BYTES);

    bytes = greater(bytes, WAL_PREPARED_DEFAULT_BYTES);
    bytes = greater(bytes, space->prepared_wal_bytes);
    *w = (struct wal_file){.checkpointer = c,
        .space = space,
        .usual_bytes = bytes + bytes / 8,
        .shm_frames = FIRST_SHM_FRAMES};
}

/* Grows the -shm file in advance, before it needs the space to index new WAL
 * frames.  Returns 1 if the file has grown, and otherwise 0.
 *
 * A failure also returns 0, because it must not keep the caller from growing the
 * database file.  A later call tries again. */
static int grow_shm(struct wal_file *w)
{
    const struct checkpointer *c = w->checkpointer;
    int64_t frames = c->frames + (int64_t)2 * SHM_AHEAD_FRAMES;

    if (c->frames + SHM_AHEAD_FRAMES <= w->shm_frames ||
        postbag__shm_back(c->db, c->shared->port, frames) != POSTBAG_OK)
        return 0;
    w->shm_frames = frames;
    return 1;
}

int postbag__wal_file_grow(struct wal_file *w)
{
    struct checkpointer *c = w->checkpointer;
    int has_grown = grow_shm(w);
    int result = postbag__db_grow_ahead(
        c->db, &c->copier, c->page_size, c->frames, w->space->file_bytes);

    return result == 0 ? has_grown : result;
}

/* Truncates the WAL file to `bytes`.  This takes two steps: a checkpoint of the
 * whole WAL, and then a commit, at which SQLite restarts and truncates the WAL.
 * The process's write gate is held throughout.  Otherwise another thread could
 * commit between the steps, and restart the WAL first. */
static int cut_to(struct wal_file *w, int64_t bytes)
{
    struct checkpointer *c = w->checkpointer;
    int result =
        postbag__turn_take(c->db, c->shared, TURN_GATE_MS, TURN_POLL_MS);

    if (result != POSTBAG_OK)
        return result;
    result = postbag__checkpointer_run(c, w->space->file_bytes);
    if (result == 1)
        result = postbag__wal_cut(c->db, bytes);
    postbag__turn_release(c->db, c->shared);
    return result;
}

/* Returns 1 if the WAL, whose file has `bytes` bytes, should be cut to `keep`.
 *
 * On a copy-on-write file system, a put needs free space for a copy of the WAL's
 * frames (disk/room.c).  They count even after a checkpoint, until a commit restarts
 * the WAL.  While puts are refused and the gateway is offline, no such commit may
 * come.  So the WAL is also cut if its frames claim over half of the free space. */
static int is_too_large(const struct wal_file *w, int64_t bytes, int64_t keep)
{
    const struct room *r = &w->space->room;
    int64_t frames = 0;

    return bytes > keep + keep / 4 ||
           (r->is_copy_on_write && postbag__room_is_short(r) &&
               postbag__wal_frames(r->db, &frames) == POSTBAG_OK &&
               frames * r->page_size >
                   greater(SHORT_WAL_BYTES, r->disk_free_bytes / 2));
}

int postbag__wal_file_cut(struct wal_file *w, int64_t now_us)
{
    struct db *db = w->checkpointer->db;
    int is_short = w->space->wal_bytes < w->usual_bytes;
    int64_t keep = is_short ? w->space->wal_bytes : w->usual_bytes;
    int64_t bytes = 0;
    int err;

    if (now_us < w->retry_us && is_short == w->was_short)
        return 0;
    w->was_short = is_short;
    w->retry_us = 0;
    err = postbag__wal_bytes(db, &bytes);
    if (err != POSTBAG_OK || !is_too_large(w, bytes, keep))
        return err;
    err = cut_to(w, keep);
    if (err == POSTBAG_OK)
        err = postbag__wal_bytes(db, &bytes);
    if (err != POSTBAG_OK)
        return err;
    /* Delay the next attempt to truncate the WAL, in two cases:
     * - There is enough disk space.  The WAL may soon grow again, and need not be
     *   truncated each time.
     * - The WAL is still too large, because a reader has prevented the
     *   truncation. */
    if (!is_short || is_too_large(w, bytes, keep))
        w->retry_us = now_us + (is_short ? SHORT_RETRY_US : RETRY_US);
    return !is_too_large(w, bytes, keep);
}

int64_t postbag__wal_file_deadline(const struct wal_file *w)
{
    return w->retry_us != 0 ? w->retry_us : INT64_MAX;
}
