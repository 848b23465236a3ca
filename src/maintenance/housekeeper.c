/* SPDX-License-Identifier: MIT */
/* See housekeeper.h.  Engine thread. */
#include "maintenance/housekeeper.h"

#include <stdio.h>
#include <string.h>

#include "base/abi.h"
#include "base/backoff.h"
#include "base/error.h"
#include "base/mem.h"
#include "base/side_file.h"

enum {
    GATE_MS = 50,
    CONTEND_US = 5 * 1000 * 1000,
    AGEING_US = 5 * 1000 * 1000,
    BETWEEN_US = 2 * 1000, /* two purges: others have the write lock */
    TROUBLE_US = 1000 * 1000,
    CUT_US = 5 * 1000 * 1000,     /* between two attempts to cut the WAL */
    FAILING_US = 7 * 1000 * 1000, /* longer than any pause before a retry */
    PURGE_ROWS = 256,
    FRAME_HEADER = 24,
    SHM_FRAMES = 4062, /* what the -shm file has room for at open */
    SHM_AHEAD_FRAMES = 2000,
    ROOM_US = 1000 * 1000, /* the disk gets free without us */
    WAL_IS_LONG = 4,       /* times checkpoint_frames */
    CHECKPOINT_TRIES = 50, /* of microseconds each */
    LOCK_WAIT_MS = 20      /* when the WAL is far too long, and at the end */
};

enum {
    LONG_COPY_FRAMES = 1000, /* worth two more syncs to spare the writers */
    /* The purge beside a writer: see purge_allowance. */
    QUIET_US = 2 * 1000 * 1000,
    PACED_ROWS = 64,
    PACED_US = 500 * 1000,
    PACED_FRAMES = 50,
    PACED_WAL_FRAMES = 500,
    AMPLE_ROOM_BYTES = 16 * 1024 * 1024,
    WAL_ROOM_BYTES = 64 * 1024
};

static char *lock_path(const char *db_path)
{
    static const char end[] = "-housekeeper";
    size_t size = strlen(db_path) + sizeof(end);
    char *path = postbag__alloc(size);

    if (path != NULL)
        (void)snprintf(path, size, "%s%s", db_path, end);
    return path;
}

static int open_slim(struct db *engine, struct db *out, const char *db_path)
{
    int err =
        postbag__db_open(out, db_path, DB_WRITE | engine->traits, DB_NORMAL, 0);

    if (err == POSTBAG_OK)
        err = postbag__db_slim(out);
    return err == POSTBAG_OK ? err : postbag__pass(&engine->fault, &out->fault);
}

int postbag__housekeeper_open(struct housekeeper *h, struct db *db,
    struct shared *shared, const struct log *log, const char *db_path,
    const struct housekeeper_options *options)
{
    int err;

    memset(h, 0, sizeof(*h));
    h->db = db;
    h->counted = -1;
    h->pacing.newest = -1;
    h->shm_frames = SHM_FRAMES;
    h->shared = shared;
    h->log = log;
    h->options = *options;
    h->purge.keep_ms = (int64_t)options->keep_s * 1000;
    h->purge.keep_rows = options->keep_rows;
    h->is_sound =
        postbag__db_checkpoint_is_sound(postbag__db_library_version());
    h->lock_path = lock_path(db_path);
    if (h->lock_path == NULL)
        return postbag__fail(&db->fault, POSTBAG_ENOMEM, "no memory");
    err = shared->port->boot_id(shared->port->ctx, h->boot);
    if (err != POSTBAG_OK)
        return postbag__fail(&db->fault, err, "the port has no boot id");
    h->inbox = (struct inbox_retention){.db = db,
        .shared = shared,
        .log = log,
        .boot = h->boot,
        .options = options->inbox};
    err = postbag__query_i64(db, "PRAGMA main.page_size", &h->page_size);
    if (err == POSTBAG_OK)
        err = postbag__wal_prepared(db, &h->wal_prepared);
    if (err == POSTBAG_OK)
        err = open_slim(db, &h->own, db_path);
    if (err == POSTBAG_OK && !h->is_sound)
        err = open_slim(db, &h->pins, db_path);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__prepare(
        db, &h->counts, "SELECT sum(settled_rows) FROM main.outbox_cursor");
    return err == POSTBAG_OK ? postbag__room_open(&h->room, db, shared->port)
                             : err;
}

static void unpin(struct housekeeper *h)
{
    postbag__rollback(&h->pins);
    h->is_pinned = 0;
}

void postbag__housekeeper_close(struct housekeeper *h)
{
    const struct postbag_port *port;

    if (h->db == NULL)
        return;
    port = h->shared->port;
    postbag__finalize(&h->counts);
    postbag__room_close(&h->room);
    unpin(h);
    postbag__db_close(&h->pins);
    postbag__db_close(&h->own);
    if (h->lock != NULL)
        port->unlock_file(port->ctx, h->lock);
    h->lock = NULL;
    postbag__free(h->lock_path);
    h->lock_path = NULL;
}

void postbag__housekeeper_note_damage(struct housekeeper *h, int is_damaged)
{
    h->is_damaged = is_damaged;
}

void postbag__housekeeper_pause_purge(struct housekeeper *h, int is_paused)
{
    h->is_purge_paused = is_paused;
}

void postbag__housekeeper_note_full(struct housekeeper *h)
{
    h->is_tight = 1;
}

void postbag__housekeeper_note_wal_write(struct housekeeper *h)
{
    h->is_wal_written = 1;
}

/* Each new row earns the purge two, so it gains on any writer.  Credit is not
 * saved up while there is nothing to purge, as during an outage. */
void postbag__housekeeper_note_commit(
    struct housekeeper *h, int64_t now_us, int64_t newest)
{
    struct pacing *p = &h->pacing;

    if (p->newest >= 0)
        p->commit_us = now_us;
    if (p->newest >= 0 && newest > p->newest) {
        if (!h->purge.more && p->credit > PURGE_ROWS)
            p->credit = PURGE_ROWS;
        p->credit += 2 * (int64_t)(uint32_t)(newest - p->newest);
    }
    p->newest = newest;
    /* right after a commit, the next one is furthest away */
    p->wants_checkpoint = p->is_on && p->frames >= PACED_FRAMES;
}

void postbag__housekeeper_rewind(struct housekeeper *h, int64_t now_us)
{
    memset(h->purge.from, 0, sizeof(h->purge.from));
    memset(&h->inbox.sweep, 0, sizeof(h->inbox.sweep));
    h->counted = -1;
    h->purge_us = now_us;
}

/* What failed is due again in a while, not at once: so no step spins. */
static int64_t again_at(const struct housekeeper *h, int64_t now_us, int err)
{
    if (err != POSTBAG_EBUSY)
        return now_us + TROUBLE_US;
    return now_us + postbag__lock_pause_us(now_us - h->changed_us);
}

/* ---- checkpoints ---- */

/* The engine reports the fault of its own connection. */
static int pass_on(struct housekeeper *h, const struct db *from, int err)
{
    return err == POSTBAG_OK ? err : postbag__pass(&h->db->fault, &from->fault);
}

/* Keep a snapshot open: while it stands, no foreign checkpoint can finish on
 * this WAL, so none can be caught out by a reset. */
static int pin(struct housekeeper *h)
{
    int err;

    if (h->is_sound || h->is_pinned)
        return POSTBAG_OK;
    err = postbag__pin_slim(&h->pins);
    h->is_pinned = err == POSTBAG_OK;
    return pass_on(h, &h->pins, err);
}

static int run_checkpoint(struct housekeeper *h, int *left_out)
{
    int frames = 0;
    int done = 0;
    int err = postbag__checkpoint(&h->own, &frames, &done);

    *left_out = err == POSTBAG_OK ? frames - done : 0;
    h->frames_left = *left_out;
    h->pacing.frames = 0;
    h->pacing.wants_checkpoint = 0;
    return pass_on(h, &h->own, err);
}

/*
 * The write lock is held.  A checkpoint of somebody else that began before
 * the last reset still believes in the old WAL; the pin, taken when all was
 * copied, keeps it from copying anything.  A new pin, taken while frames are
 * left, would not.  So let go only once a checkpoint of ours shows that no
 * other is under way: one that begins after that sees the WAL as it is.
 */
static int move_pin(struct housekeeper *h)
{
    int left = 0;
    int err = run_checkpoint(h, &left);
    int pinned;

    for (int i = 1; i < CHECKPOINT_TRIES && err == POSTBAG_EBUSY; i++)
        err = run_checkpoint(h, &left);
    if (err != POSTBAG_OK)
        return err;
    unpin(h);
    if (left > 0)
        err = run_checkpoint(h, &left);
    pinned = pin(h);
    return err == POSTBAG_OK ? pinned : err;
}

/* The write lock is held. */
static int copy_wal(struct housekeeper *h)
{
    int err = postbag__db_keep_ahead(h->db, &h->own, h->page_size);

    if (err == POSTBAG_OK)
        err = move_pin(h);
    postbag__db_end_keep_ahead(&h->own);
    return err;
}

/* A checkpoint delays one commit, by the time that its distinct pages take.
 * Beside a paced purge it is therefore due by the purge's frames, and the WAL
 * may grow longer with the others, which mostly repeat a few pages. */
static int is_wal_long(const struct housekeeper *h)
{
    int64_t limit = h->options.checkpoint_frames;

    if (h->pacing.is_on && limit < PACED_WAL_FRAMES)
        limit *= 2;
    return h->frames >= limit || h->pacing.wants_checkpoint;
}

/* Enough frames, or no pin yet, which only a checkpoint can place, or no room
 * for more frames: those that are there can be used again when copied. */
static int is_due(const struct housekeeper *h)
{
    return is_wal_long(h) || (!h->is_sound && !h->is_pinned) ||
           (h->is_tight && h->frames > 0);
}

/*
 * With the write lock in our hand no commit can reset the WAL, so this form
 * is sound on every version.  The lock is the engine connection's; the pin is
 * let go and taken again inside, so that it is never missing while others can
 * commit.
 */
static int locked_checkpoint(struct housekeeper *h)
{
    int err = postbag__gate_enter(h->shared, GATE_MS);

    if (err != POSTBAG_OK)
        return err;
    if (h->frames > 4 * (int64_t)h->options.checkpoint_frames)
        h->db->busy_ms = LOCK_WAIT_MS;
    err = postbag__begin(h->db, h->db->sync);
    h->db->busy_ms = 0;
    if (err == POSTBAG_OK) {
        /* whom we have waited for may have begun the WAL anew */
        err = postbag__wal_frames(h->db, &h->frames);
        if (err == POSTBAG_OK && is_due(h))
            err = copy_wal(h);
        postbag__rollback(h->db);
    }
    postbag__gate_leave(h->shared);
    return err;
}

/* Fixed versions copy a long WAL while writers run.  The locked checkpoint must
 * still follow: the WAL restarts only if nothing was committed meanwhile. */
static int copy_ahead(struct housekeeper *h)
{
    int left = 0;

    if (!h->is_sound || h->frames - h->copied < LONG_COPY_FRAMES)
        return POSTBAG_OK;
    h->copied = h->frames;
    return run_checkpoint(h, &left);
}

/* Our own growth may reach min_free_bytes, with no commit to prompt a check. */
static void note_growth(struct housekeeper *h)
{
    if (h->room_us == 0)
        h->room_us = h->room.next_us;
}

/* The -shm file grows with the WAL, and must not meet a full disk; the first
 * of its pieces was made sure of at open.  Where there is no room it is done
 * again: all the more the WAL must be emptied. */
static void back_shm(struct housekeeper *h)
{
    int64_t frames = h->frames + (int64_t)2 * SHM_AHEAD_FRAMES;

    if (h->frames + SHM_AHEAD_FRAMES > h->shm_frames &&
        postbag__shm_back(h->db, h->shared->port, frames) == POSTBAG_OK) {
        h->shm_frames = frames;
        note_growth(h);
    }
}

/* A WAL that grew while the disk was full gives its room back.  Sound with the
 * bug, too: it has the write lock before it looks, or else, beside the pin,
 * does nothing.  A prepared WAL keeps its room. */
static int shrink_wal(struct housekeeper *h)
{
    int64_t bytes = 0;
    int err = postbag__wal_bytes(h->db, &bytes);

    if (err != POSTBAG_OK || !h->is_tight)
        return err;
    if (h->wal_prepared == 0 &&
        bytes > WAL_IS_LONG * (int64_t)h->options.checkpoint_frames *
                    h->page_size) {
        err = postbag__gate_enter(h->shared, GATE_MS);
        if (err != POSTBAG_OK)
            return err;
        err = pass_on(h, &h->own, postbag__wal_truncate(&h->own));
        postbag__gate_leave(h->shared);
    }
    h->is_tight = err != POSTBAG_OK;
    return err;
}

static int checkpoint(struct housekeeper *h)
{
    int err = copy_ahead(h);

    if (err == POSTBAG_OK)
        err = locked_checkpoint(h);
    return err == POSTBAG_OK ? shrink_wal(h) : err;
}

static int see_wal(struct housekeeper *h)
{
    int err = postbag__wal_frames(h->db, &h->frames);

    if (err != POSTBAG_OK)
        return err;
    if (h->frames < h->copied) /* the WAL has restarted */
        h->copied = 0;
    back_shm(h);
    err = postbag__db_grow_ahead(h->db, &h->own, h->page_size, h->frames);
    if (err == 1)
        note_growth(h);
    return err < 0 ? err : POSTBAG_OK;
}

static int look_at_wal(struct housekeeper *h, int64_t now_us)
{
    int err = see_wal(h);

    if (err == POSTBAG_OK && now_us < h->checkpoint_us)
        return POSTBAG_OK;
    if (err == POSTBAG_OK && is_due(h))
        err = checkpoint(h);
    h->checkpoint_us = err == POSTBAG_OK ? 0 : again_at(h, now_us, err);
    return err;
}

/* ---- a WAL file that stays large after a peak ---- */

/* What an oversized WAL is cut to.  Release 0.1.0 did not record a prepared
 * size, so the default one is always kept.  postbag_prepare lays out a little
 * more than it is asked for. */
static int64_t wal_bytes_to_keep(const struct housekeeper *h)
{
    int64_t bytes = WAL_IS_LONG * (int64_t)h->options.checkpoint_frames *
                    (h->page_size + FRAME_HEADER);

    if (bytes < WAL_PREPARED_DEFAULT_BYTES)
        bytes = WAL_PREPARED_DEFAULT_BYTES;
    if (bytes < h->wal_prepared)
        bytes = h->wal_prepared;
    return bytes + bytes / 8;
}

/* Copy the whole WAL under the write lock, then restart it with a commit of our
 * own.  The gate keeps this process's writers from restarting it first. */
static int cut_wal(struct housekeeper *h, int64_t bytes)
{
    int err = postbag__gate_enter(h->shared, GATE_MS);

    if (err != POSTBAG_OK)
        return err;
    h->db->busy_ms = LOCK_WAIT_MS;
    err = postbag__begin(h->db, h->db->sync);
    if (err == POSTBAG_OK) {
        err = copy_wal(h);
        postbag__rollback(h->db);
    }
    if (err == POSTBAG_OK && h->frames_left == 0)
        err = postbag__wal_cut(h->db, bytes);
    h->db->busy_ms = 0;
    postbag__gate_leave(h->shared);
    return err;
}

/* Growing costs writes to the file system's journal, so a WAL is cut only if it
 * is clearly too large, and not more often than every CUT_US. */
static int cut_wal_if_oversized(struct housekeeper *h, int64_t now_us)
{
    int64_t keep = wal_bytes_to_keep(h);
    int64_t bytes = 0;
    int err = postbag__wal_bytes(h->db, &bytes);

    if (err == POSTBAG_OK && (bytes <= keep + keep / 4 || h->is_damaged)) {
        h->cut_us = 0;
        return POSTBAG_OK;
    }
    if (err == POSTBAG_OK)
        err = cut_wal(h, keep);
    h->cut_us = now_us + (err == POSTBAG_EBUSY ? TROUBLE_US : CUT_US);
    return err;
}

/* ---- what is free on the disk ---- */

static int has_less_room_than(const struct housekeeper *h, int64_t bytes)
{
    const struct postbag_port *port = h->shared->port;
    struct postbag_room room = {0};

    return POSTBAG__PORT_HAS(port, room) &&
           port->room(port->ctx, postbag__db_path(h->db), &room) ==
               POSTBAG_OK &&
           room.free_bytes >= 0 && room.free_bytes < bytes;
}

/* A plain SQL commit that finds no room in the WAL shows only as a write to
 * that file.  So after any write, a WAL that cannot grow is checkpointed,
 * unless postbag_prepare has made room in it. */
static void watch_wal_room(struct housekeeper *h, int64_t now_us)
{
    if (!h->is_wal_written || h->wal_prepared != 0 || now_us < h->look_us)
        return;
    h->is_wal_written = 0;
    h->look_us = now_us + CONTEND_US;
    h->is_tight |= has_less_room_than(h, WAL_ROOM_BYTES);
}

/* Plain SQL may be using up the last of the room: so wait for the write lock
 * when the guard is to be set. */
static int turn_guard(struct housekeeper *h)
{
    int err = postbag__gate_enter(h->shared, GATE_MS);

    if (err != POSTBAG_OK)
        return err;
    if (h->room.guard == 0)
        h->db->busy_ms = LOCK_WAIT_MS;
    err = postbag__room_turn_guard(&h->room);
    h->db->busy_ms = 0;
    postbag__gate_leave(h->shared);
    return err;
}

/* The file system is asked at a limited rate.  A change that comes too soon
 * after the last look gets its own as soon as that is allowed. */
static int guard_room(struct housekeeper *h, int64_t now_us)
{
    int err = postbag__room_guard_is_due(&h->room, now_us);

    if (err == 1)
        err = turn_guard(h);
    if (err != POSTBAG_OK)
        h->room_us = again_at(h, now_us, err);
    else if (h->room.guard == 1)
        h->room_us = now_us + ROOM_US;
    else
        h->room_us = postbag__room_next_look(&h->room, now_us);
    return err;
}

int postbag__housekeeper_shut(struct housekeeper *h)
{
    int err;

    if (h->lock == NULL)
        return POSTBAG_OK;
    postbag__inbox_retention_end(&h->inbox);
    err = postbag__gate_enter(h->shared, GATE_MS);
    if (err != POSTBAG_OK)
        return err;
    h->db->busy_ms = LOCK_WAIT_MS;
    err = postbag__room_drop_guard(&h->room);
    h->db->busy_ms = 0;
    postbag__gate_leave(h->shared);
    return err;
}

/* ---- purges ---- */

/* On a connection of its own, since switching off the triggers would make the
 * engine prepare all its statements again. */
static int truncate_log(struct housekeeper *h, const struct moment *now)
{
    struct db db;
    int err = postbag__db_open(&db, postbag__db_path(h->db),
        DB_WRITE | h->db->traits, DB_NORMAL, LOCK_WAIT_MS);

    if (err == POSTBAG_OK) {
        postbag__db_disable_triggers(&db);
        err = postbag__begin(&db, DB_NORMAL);
    }
    if (err == POSTBAG_OK)
        err = postbag__db_end(
            &db, postbag__purge_by_truncation(&db, h->db, &h->purge, now));
    err = pass_on(h, &db, err);
    postbag__db_close(&db);
    return err;
}

/* A purge that falls behind waits for the lock of a writer that is seen to
 * commit, or the log would grow without end beside one that never pauses. */
static int purge_some(struct housekeeper *h, int64_t now_us)
{
    struct moment now = postbag__moment_now(h->shared->port, h->boot);
    struct purge before = h->purge;
    int err = postbag__gate_enter(h->shared, GATE_MS);

    if (err != POSTBAG_OK)
        return err;
    if (h->pacing.commit_us == now_us && h->settled >= (int64_t)4 * PURGE_ROWS)
        h->db->busy_ms = LOCK_WAIT_MS;
    err = postbag__begin(h->db, DB_NORMAL);
    h->db->busy_ms = 0;
    if (err == POSTBAG_OK)
        err = postbag__db_end(h->db, postbag__purge(h->db, &h->purge, &now));
    if (err == POSTBAG_OK && h->purge.truncation.is_due)
        err = truncate_log(h, &now);
    postbag__gate_leave(h->shared);
    if (err != POSTBAG_OK)
        h->purge = before;
    return err;
}

/* Other processes' relays settle rows, too.  A destination that is removed
 * takes its count along. */
static int count_settled(struct housekeeper *h)
{
    int64_t now;
    int err = postbag__row(&h->counts);

    if (err < 0)
        return err;
    now = postbag__col_i64(&h->counts, 0);
    postbag__reset(&h->counts);
    if (h->counted >= 0 && now > h->counted)
        h->settled += now - h->counted;
    h->counted = now;
    return POSTBAG_OK;
}

static int is_short_of_room(const struct housekeeper *h)
{
    return has_less_room_than(h, h->room.min_free_bytes + AMPLE_ROOM_BYTES);
}

/* How many rows may be purged now.  Every emptied page is written to the WAL
 * and to the file, and on slow flash other commits wait for that.  So while
 * others commit, a drained backlog is purged in small, spaced steps. */
static uint32_t purge_allowance(struct housekeeper *h, int64_t now_us)
{
    struct pacing *p = &h->pacing;

    if (p->commit_us == 0 || now_us - p->commit_us >= QUIET_US ||
        !p->has_caught_up || p->credit >= PURGE_ROWS || h->is_tight)
        return PURGE_ROWS;
    if (now_us < p->next_us && p->credit < PACED_ROWS)
        return 0;
    return is_short_of_room(h) ? PURGE_ROWS : PACED_ROWS;
}

/* A truncation makes delivered rows wait, which needs room.  After a failure,
 * as with a damaged row that cannot be put back, the DELETE takes over.
 * It also does if the database's path may now name another file. */
static int may_truncate(const struct housekeeper *h)
{
    return h->purge.keep_ms == 0 && h->purge.keep_rows == 0 &&
           h->failing_us == 0 && !h->is_tight && !is_short_of_room(h) &&
           !postbag__db_has_moved(h->db);
}

static void note_purged(struct housekeeper *h, int64_t now_us)
{
    struct pacing *p = &h->pacing;
    int is_small = h->purge.max_rows == PACED_ROWS;
    int64_t frames = 0;

    p->credit = p->credit > h->purge.deleted ? p->credit - h->purge.deleted : 0;
    p->is_on = is_small && h->purge.more;
    p->has_caught_up |= !h->purge.more && !h->purge.truncation.is_waiting;
    if (is_small)
        p->next_us = now_us + PACED_US;
    /* an estimate; the next look at the WAL reports any error */
    if (h->purge.deleted > 0 &&
        postbag__wal_frames(h->db, &frames) == POSTBAG_OK)
        p->frames += frames >= h->frames ? frames - h->frames : frames;
}

/* After each 256 settled rows one purge of as many, so that purging keeps up
 * under any load; with keep_s rows also become old without any news. */
static int purge_if_due(struct housekeeper *h, int64_t now_us)
{
    uint32_t rows;
    int err;

    if (h->is_damaged ||
        (h->settled < PURGE_ROWS && (h->purge_us == 0 || now_us < h->purge_us)))
        return POSTBAG_OK;
    if (h->is_purge_paused) {
        h->purge_us = now_us + ROOM_US;
        return POSTBAG_OK;
    }
    rows = purge_allowance(h, now_us);
    if (rows == 0) {
        h->purge_us = h->pacing.next_us;
        return POSTBAG_OK;
    }
    h->purge.max_rows = rows;
    h->purge.truncation.is_allowed = may_truncate(h);
    err = purge_some(h, now_us);
    if (err != POSTBAG_OK) {
        h->purge_us = again_at(h, now_us, err);
        return err;
    }
    note_purged(h, now_us);
    h->settled = h->purge.more && h->settled > rows ? h->settled - rows : 0;
    h->purge_us = 0;
    if (h->purge.more)
        h->purge_us = now_us + BETWEEN_US;
    else if (h->purge.keep_ms != 0 || h->purge.awaits_receipts ||
             h->purge.truncation.is_waiting)
        h->purge_us = now_us + AGEING_US;
    return POSTBAG_OK;
}

static int keep_inbox(struct housekeeper *h, int64_t now_us, int did_change)
{
    int err = postbag__inbox_retention_step(&h->inbox, now_us, did_change);

    if (err != POSTBAG_OK)
        h->inbox.next_us = again_at(h, now_us, err);
    return err;
}

/* ---- steps ---- */

static int contend(struct housekeeper *h, int64_t now_us)
{
    const struct postbag_port *port = h->shared->port;
    int err;

    if (now_us < h->look_us)
        return POSTBAG_OK;
    h->look_us = now_us + CONTEND_US;
    err = postbag__side_lock(
        port, postbag__db_path(h->db), h->lock_path, &h->lock, &h->db->fault);
    if (err == POSTBAG_OK) {
        h->purge_us = now_us;      /* what the last one left */
        h->checkpoint_us = now_us; /* place the pin */
        h->cut_us = now_us;
        h->inbox.is_due = 1;
    }
    return err == POSTBAG_EBUSY ? POSTBAG_OK : err;
}

static int run_duties(struct housekeeper *h, int64_t now_us, int did_change)
{
    struct worst worst = {.last = &h->db->fault};
    int err = POSTBAG_OK;

    if (did_change)
        h->changed_us = now_us;
    if (h->lock == NULL)
        err = contend(h, now_us);
    if (err != POSTBAG_OK || h->lock == NULL)
        return err;
    watch_wal_room(h, now_us);
    if (did_change || (h->room_us != 0 && now_us >= h->room_us))
        postbag__worst_note(&worst, guard_room(h, now_us));
    if (did_change || h->is_tight || h->checkpoint_us != 0)
        postbag__worst_note(&worst, look_at_wal(h, now_us));
    if (h->cut_us == 0 ? did_change : now_us >= h->cut_us)
        postbag__worst_note(&worst, cut_wal_if_oversized(h, now_us));
    if (did_change || h->counted < 0)
        postbag__worst_note(&worst, count_settled(h));
    postbag__worst_note(&worst, purge_if_due(h, now_us));
    postbag__worst_note(&worst, keep_inbox(h, now_us, did_change));
    return worst.err == POSTBAG_EBUSY ? POSTBAG_OK : postbag__worst(&worst);
}

int postbag__housekeeper_step(
    struct housekeeper *h, int64_t now_us, int did_change)
{
    int err = run_duties(h, now_us, did_change);

    h->is_tight |= err == POSTBAG_ENOSPC;
    if (err != POSTBAG_OK)
        h->failing_us = now_us + FAILING_US;
    else if (now_us >= h->failing_us)
        h->failing_us = 0;
    h->shared->meter.housekeeping_failing.count = h->failing_us != 0;
    return err;
}

int64_t postbag__housekeeper_deadline(const struct housekeeper *h)
{
    int64_t at = h->failing_us != 0 ? h->failing_us : INT64_MAX;

    if (h->lock == NULL)
        return h->look_us < at ? h->look_us : at;
    if (h->cut_us != 0 && h->cut_us < at)
        at = h->cut_us;
    if (h->checkpoint_us != 0 && h->checkpoint_us < at)
        at = h->checkpoint_us;
    if (h->purge_us != 0 && h->purge_us < at && !h->is_damaged)
        at = h->purge_us;
    if (h->room_us != 0 && h->room_us < at)
        at = h->room_us;
    if (postbag__inbox_retention_deadline(&h->inbox) < at)
        at = postbag__inbox_retention_deadline(&h->inbox);
    return at;
}
