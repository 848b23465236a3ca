/* SPDX-License-Identifier: MIT */
/*
 * Checkpoints the WAL, safely on every version of SQLite.
 *
 * SQLite before 3.51.3 (except 3.50.7 and 3.44.6) has the WAL-reset bug: if a
 * commit restarts a fully copied WAL just as a checkpoint begins, the
 * checkpoint treats the new frames as already copied, and they are lost.  Our
 * own checkpoints hold the write lock, so no commit can interfere.  Other
 * programs' checkpoints are made harmless by the "pin", a read transaction that
 * we always keep open.  If the pin began while frames were left to copy, it
 * keeps the WAL from restarting.  Otherwise it keeps checkpoints from writing
 * to the database file.  We end the pin and begin a new one only under the
 * write lock.
 *
 * The protection begins with the first pin, a few milliseconds after the start.
 * checkpoint_frames defaults to less than SQLite's 1000, so that other
 * connections rarely checkpoint at all.
 *
 * Never use RESTART or TRUNCATE with a busy timeout here.  Such a checkpoint
 * blocks all writers while it waits for a reader.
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
    /* The WAL's length at the last checkpoint that ran without the write lock. */
    int64_t precopied;
    int is_requested; /* a checkpoint is due at any WAL length */
    /* Runs the checkpoints, because `db` cannot do so while it holds the write
       lock. */
    struct db copier;
    /* Keeps a read transaction open, which makes other programs' checkpoints safe
       from the WAL-reset bug.  Open only if SQLite has that bug. */
    struct db pin;
};

struct checkpoint_plan {
    int64_t frames; /* WAL length at which a checkpoint is due */
    /* Above this length, wait for the write lock instead of trying later. */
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
/* Returns 1 after a checkpoint, 0 if none was due, or an error. */
POSTBAG_CHECK int postbag__checkpointer_step(
    struct checkpointer *c, const struct checkpoint_plan *plan);
/* Runs a checkpoint now.  The caller must hold this process's write gate
 * (postbag__turn_take), but have no transaction open.  Returns 1 if the whole WAL
 * is copied, 0 if a reader needs some of it, or an error. */
POSTBAG_CHECK int postbag__checkpointer_run(
    struct checkpointer *c, int64_t file_bytes);
/* Preallocates the database file up to file_bytes, or a little beyond its pages
 * if that is 0.  Returns 1 if the file has grown, 0 if not, or an error. */
POSTBAG_CHECK int postbag__checkpointer_grow_file(
    struct checkpointer *c, int64_t file_bytes);

#endif
