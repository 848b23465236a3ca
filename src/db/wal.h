/* SPDX-License-Identifier: MIT */
/*
 * Functions for SQLite's write-ahead log (WAL) and its index, the -shm file.
 * They use only SQLite's own file handles.  If we opened one of the database's
 * files ourselves, closing it would release SQLite's locks on that file.
 */
#ifndef POSTBAG_SRC_DB_WAL_H
#define POSTBAG_SRC_DB_WAL_H

#include "db/handle.h"

/* Returns 1 if the database file's header says that it is in WAL mode. */
int postbag__db_is_wal(struct db *db);
/* Reads the size of the -wal file.  It is 0 until the connection has first read
 * the database. */
POSTBAG_CHECK int postbag__wal_bytes(struct db *db, int64_t *out);

/* Frees the parsed schema and the page cache (300 KiB).  Use it on a connection
 * that only holds read snapshots and runs checkpoints. */
POSTBAG_CHECK int postbag__db_slim(struct db *db);
/* Begins a read transaction, which keeps its snapshot until postbag__rollback. */
POSTBAG_CHECK int postbag__pin(struct db *db);
/* Like postbag__pin, but reads no table.  So the schema that postbag__db_slim has
 * freed is not loaded again. */
POSTBAG_CHECK int postbag__pin_slim(struct db *db);
/* Syncs the WAL, so that every commit visible to this connection is durable. */
POSTBAG_CHECK int postbag__sync_wal(struct db *db);
/*
 * Runs a PASSIVE checkpoint. *frames_out gets the number of frames in the WAL,
 * and *done_out the number copied to the database file.  Both may be NULL.
 */
POSTBAG_CHECK int postbag__checkpoint(
    struct db *db, int *frames_out, int *done_out);
/* Runs a TRUNCATE checkpoint, which empties the -wal file.  Returns EBUSY while
 * another connection reads from the WAL or writes to it. */
POSTBAG_CHECK int postbag__wal_truncate(struct db *db);
/* Changes one page in the open transaction, so that the commit has to write to
 * the WAL. */
POSTBAG_CHECK int postbag__db_touch(struct db *db);
/* Shrinks a fully checkpointed WAL to `bytes`.  It makes a small commit, at
 * which SQLite restarts the WAL from its beginning.  If a reader prevents that
 * restart, the WAL keeps its size. */
POSTBAG_CHECK int postbag__wal_cut(struct db *db, int64_t bytes);
/* These read and store the WAL size that postbag_prepare allocated.  The size is 0
 * if none is recorded. */
POSTBAG_CHECK int postbag__wal_prepared(struct db *db, int64_t *bytes_out);
POSTBAG_CHECK int postbag__wal_set_prepared(struct db *db, int64_t bytes);
enum { WAL_PREPARED_DEFAULT_BYTES = 4 * 1024 * 1024 };

/* Safety margins for disk space are defined for this page size, which is SQLite's
 * default. */
enum { DB_USUAL_PAGE_BYTES = 4096 };
/* Scales a margin up for pages that are larger than the default. */
static inline int64_t db_scale(int64_t bytes, int64_t page_size)
{
    return page_size > DB_USUAL_PAGE_BYTES
               ? bytes * (page_size / DB_USUAL_PAGE_BYTES)
               : bytes;
}

/* Returns an upper bound for the space that page headers and WAL frame headers
 * add when `bytes` of data are stored. */
static inline int64_t db_header_bytes(int64_t bytes, int64_t page_size)
{
    return bytes / (page_size < DB_USUAL_PAGE_BYTES ? page_size / 64 : 64);
}

/*
 * The database file is kept larger than its pages need, so that a checkpoint
 * has room to copy the WAL into it.  Otherwise the WAL could take all free disk
 * space.  No checkpoint could then complete, so the WAL could never shrink.
 *
 * In the functions below, file_bytes is the target size of the database file.
 * If it is 0, the target is the size of the pages plus DB_AHEAD_BYTES.
 */
enum { DB_AHEAD_BYTES = 256 * 1024 };
/* The size of the database file; 0 if it is unknown. */
int64_t postbag__db_file_bytes(struct db *db);
/* Returns 1 if a checkpoint would shrink the database file, because the file is
 * well above its target size, file_bytes.  Returns 0 if file_bytes is 0. */
int postbag__db_is_too_large(
    struct db *db, int64_t page_size, int64_t file_bytes);
/* Preallocates space in the database file, as far as the disk allows.  The target
 * size is file_bytes.  If file_bytes is 0, the target is the total size of the
 * database's pages plus DB_AHEAD_BYTES.
 *
 * `checkpoints` is the connection that runs checkpoints; its file handle is used.
 * `frames` comes from postbag__wal_frames.  Returns 1 if the file has grown, 0 if
 * not, or an error. */
POSTBAG_CHECK int postbag__db_grow_ahead(struct db *db, struct db *checkpoints,
    int64_t page_size, int64_t frames, int64_t file_bytes);
/* Grows the database file to at least `bytes`, as far as the disk allows.  Does
 * nothing while a checkpoint is running.
 *
 * A rollback does not shrink the file again.  So the open transaction's pages, except
 * for its commit frame, are first written to the WAL.  If that fails, or if the guard
 * (guard.h) forbids a commit, the file does not grow. */
void postbag__db_grow_to(struct db *db, int64_t bytes);
/*
 * A checkpoint normally truncates the database file, and so removes its
 * preallocated space.  These two functions prevent that.  `checkpoints` is the
 * connection that runs the checkpoint.
 *
 * Call postbag__db_keep_ahead before the checkpoint.  It sets *keep_out to the size
 * to which the file should shrink, or to 0 if the file should not shrink.
 *
 * Call postbag__db_end_keep_ahead after the checkpoint.  It truncates the file to
 * `keep` bytes, unless `keep` is 0.  Pass *keep_out if the checkpoint has copied
 * the whole WAL, and 0 otherwise.
 *
 * `db` must hold the write lock from the first call to the second, or the file's
 * size could double.  For example, to keep the file at 8 MiB, the first call makes
 * SQLite round the file's size up to a multiple of 8 MiB.  If another writer then
 * grew the database to 8.1 MiB, the checkpoint would round that up to 16 MiB.
 */
POSTBAG_CHECK int postbag__db_keep_ahead(struct db *db, struct db *checkpoints,
    int64_t page_size, int64_t file_bytes, int64_t *keep_out);
void postbag__db_end_keep_ahead(struct db *checkpoints, int64_t keep);
/*
 * Returns ENOSPC unless the database's files and the disk have space for all of
 * these:
 * - the writes of the open transaction,
 * - a new row of `bytes`,
 * - a margin that lets the relay send the backlog.
 *
 * This check is needed because SQLite commits whatever fits into the WAL.  If
 * that data did not also fit into the database file, every later checkpoint
 * would fail, and soon every write too.
 */
POSTBAG_CHECK int postbag__db_check_room(
    struct db *db, const struct postbag_port *port, int64_t bytes);
/* Like postbag__db_check_room, but does not require the margin.  Use it for rows
 * that the relay must write in order to send the backlog or a kept reply.  Such
 * rows may use up the margin. */
POSTBAG_CHECK int postbag__db_check_room_to_drain(
    struct db *db, const struct postbag_port *port, int64_t bytes);
/* Reads the number of frames written since the WAL last restarted, including
 * uncommitted ones.  It is 0 if there is no WAL.  The number is an estimate,
 * because other connections may be writing. */
POSTBAG_CHECK int postbag__wal_frames(struct db *db, int64_t *out);
/* Returns 1 if the WAL has no frames after the last visible commit, which means
 * that no other commit is under way.  Returns 0 if more frames follow, or if
 * that cannot be checked.  The check needs db->guard.index, the pointer to the
 * WAL's index. */
int postbag__wal_ends_with_commit(struct db *db);

/* Allocates all disk blocks that the -shm file needs for a WAL of `frames`
 * frames, or returns ENOSPC.  This prevents a SIGBUS on a full disk.  SQLite
 * extends the -shm file by writing only one byte in every 4096, which leaves
 * holes if the file system's blocks are smaller.  The file is memory-mapped, so
 * a write to a hole raises SIGBUS if no block is free. */
POSTBAG_CHECK int postbag__shm_back(
    struct db *db, const struct postbag_port *port, int64_t frames);
/* Call this before closing the connection.  If SQLite never opened the WAL,
 * this unmaps the -shm file, which SQLite would leave mapped. */
void postbag__shm_forget(struct db *db);

#endif
