/* SPDX-License-Identifier: MIT */
/*
 * Checkpoints the WAL, safely on every version of SQLite.
 *
 * SQLite before 3.51.3 (except 3.50.7 and 3.44.6) has the WAL-reset bug.  It
 * strikes if a commit restarts a fully copied WAL just as a checkpoint begins.  The
 * checkpoint then treats the new frames as already copied, and they are lost.
 *
 * Our own checkpoints are safe, because they hold the write lock, which keeps
 * commits out.
 *
 * Other programs' checkpoints are made safe by the "pin", a read transaction
 * that we always keep open.  The bug needs both a restart of the WAL and a
 * checkpoint, and the pin always prevents one of them:
 * - If the WAL had uncopied frames when the pin began, the pin keeps the WAL from
 *   restarting.
 * - If the WAL was fully copied, the pin keeps checkpoints from writing to the
 *   database file.
 *
 * We replace the pin with a new one only while we hold the write lock.  The first
 * pin begins a few milliseconds after the engine starts, and until then there is no
 * protection.  Beside Litestream (tried with 0.5.10), the pin makes the WAL grow.
 *
 * After an I/O error in a sync, a power cut can undo later commits until the next complete
 * checkpoint.  If the error hit another process, that follows the relay's next sync.
 *
 * The option checkpoint_frames sets the WAL length at which we checkpoint.  Its
 * default is below SQLite's own threshold of 1000 frames, so other connections
 * rarely checkpoint at all.
 *
 * Never use RESTART or TRUNCATE with a busy timeout here.  Such a checkpoint blocks
 * all writers while it waits for a reader.
 */
#ifndef POSTBAG_SRC_MAINTENANCE_CHECKPOINTER_H
#define POSTBAG_SRC_MAINTENANCE_CHECKPOINTER_H

#include "base/shared.h"
#include "db/db.h"

struct checkpointer {
    struct db *db; /* the engine's connection, which takes the write lock */
    struct shared *shared;
    int64_t page_size;
    int64_t frames; /* frames in the WAL when they were last counted */
    /* A long WAL is first copied to the database without the write lock, so that
     * writers are blocked for less time.  This field is the number of frames that
     * the WAL had at the last such copy. */
    int64_t precopied;
    /* Set if a checkpoint was requested.  The checkpoint is then due even if the
     * WAL has few frames. */
    int is_requested;
    /* Set once a checkpoint was requested for shared->has_wal_gap. */
    int has_gap;
    /* Runs the checkpoints, because `db` cannot do so while it holds the write
       lock. */
    struct db copier;
    /* This connection keeps a read transaction open, to protect other programs'
     * checkpoints from the WAL-reset bug.  It is opened only if SQLite has that
     * bug. */
    struct db pin;
};

struct checkpoint_plan {
    int64_t frames; /* WAL length at which a checkpoint is due */
    /* If the write lock is taken, the checkpoint is normally put off.  But if the
     * WAL has more frames than this, the checkpoint waits briefly for the lock. */
    int64_t urgent_frames;
    /* Target size of the database file; 0 for the default. */
    int64_t file_bytes;
};

POSTBAG_CHECK int postbag__checkpointer_open(
    struct checkpointer *c, struct db *db, struct shared *shared);
void postbag__checkpointer_close(struct checkpointer *c);

/* Updates c->frames. */
POSTBAG_CHECK int postbag__checkpointer_count(struct checkpointer *c);
/* Makes a checkpoint due, so that the WAL's space can be used again. */
void postbag__checkpointer_request(struct checkpointer *c);
/* After a failed sync, this makes a checkpoint due, and a restart of the WAL.
 * Returns 1 if it has just done so. */
int postbag__checkpointer_notice_gap(struct checkpointer *c);
/* Returns 1 after a checkpoint, 0 if none was due, or an error.  EBUSY also means that
 * a reader keeps the WAL from restarting after a failed sync. */
POSTBAG_CHECK int postbag__checkpointer_step(
    struct checkpointer *c, const struct checkpoint_plan *plan);
/* Runs a checkpoint now.  The caller must hold this process's write gate
 * (postbag__turn_take), but have no transaction open.  Returns 1 if the whole WAL
 * is copied, 0 if a reader needs some of it, or an error. */
POSTBAG_CHECK int postbag__checkpointer_run(
    struct checkpointer *c, int64_t file_bytes);

#endif
