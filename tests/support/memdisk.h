/* SPDX-License-Identifier: MIT */
/*
 * An in-memory disk for crash tests, implemented as a VFS for the real SQLite. At
 * any point, a test can kill a process, cut the power or make a call fail. The same
 * seed always gives the same result.
 *
 * A power cut follows these rules:
 *
 * - All synced data survives.
 * - Each unsynced change may survive or be lost, regardless of the order of the
 *   changes and of what happens to other files.
 * - An unsynced write may also survive in part, sector by sector.
 * - A new file's name survives if the file has been synced once.
 * - A deletion survives if the folder was synced afterwards. The folder is synced
 *   at the first sync of a new journal or WAL, and when SQLite passes the sync flag
 *   to xDelete.
 * - Preallocation (SQLITE_FCNTL_SIZE_HINT) counts as a change of the file's size.
 * - After memdisk_forget, a page whose sync has failed keeps its old content, until
 *   it is written and synced again.
 * - The -shm file is lost. It is only memory that a database's connections share,
 *   so it also disappears when the last connection closes.
 *
 * A simulated process is just a number. A connection belongs to the process that
 * was current when the connection was opened. After a process is killed, its calls
 * fail with SQLITE_IOERR and change nothing. Its -shm mappings become private, and
 * its locks are released. The killed code can therefore run to its end without any
 * effect, and the test can then close it without leaks.
 *
 * This VFS also supplies SQLite's clock, random numbers and sleep, which all disks
 * share. Use it from one thread only. An error in the simulation itself aborts the
 * test program.
 */
#ifndef POSTBAG_TESTS_MEMDISK_H
#define POSTBAG_TESTS_MEMDISK_H

#include <stddef.h>
#include <stdint.h>

struct memdisk;

/* Which unsynced changes survive a power cut. */
enum memdisk_left {
    MEMDISK_NOTHING,
    MEMDISK_ALL, /* all changes survive, as when only the processes die */
    /* All changes survive, except some sectors of the last write. */
    MEMDISK_TORN,
    MEMDISK_SOME, /* each change survives, is lost, or survives in part */
    MEMDISK_LEFTS
};

/* The kinds of call on a disk, for injecting faults and for counting. */
enum memdisk_call {
    MEMDISK_OPEN,
    MEMDISK_READ,
    MEMDISK_WRITE,
    MEMDISK_SIZE, /* truncate */
    MEMDISK_SYNC,
    MEMDISK_DELETE,
    MEMDISK_ACCESS,
    MEMDISK_LOCK,
    MEMDISK_SHM, /* a map, lock or barrier call on the -shm */
    MEMDISK_ANY,
    MEMDISK_CALLS
};

/*
 * Makes the in-memory disk SQLite's default VFS. Call this once, before the
 * first connection. The VFS handles paths from memdisk_path, and passes all
 * other paths to SQLite's own VFS.
 */
void memdisk_install(void);

/* Creates an empty disk, and reseeds SQLite's random numbers with `seed`. */
struct memdisk *memdisk_new(uint64_t seed);
/* Frees the disk. All connections must be closed, even those of dead processes. */
void memdisk_free(struct memdisk *d);
/*
 * Returns the path to give to SQLite and Postbag, such as "/disk7/NAME". It is
 * valid until the next call.
 */
const char *memdisk_path(const struct memdisk *d, const char *name);
/*
 * Replaces the files of `to` with those of `from`, including their unsynced
 * changes, and resets the processes of `to`. No connection to `to` may be open.
 */
void memdisk_copy(struct memdisk *to, const struct memdisk *from);

/* ---- Processes and power ----------------------------------------------- */

/*
 * Selects the current simulated process, which is 0 at first. Connections opened
 * from now on belong to that process, and so do their journals. A dead process
 * cannot open a connection.
 */
void memdisk_process(struct memdisk *d, unsigned process);
/* Starts a new simulated process that reuses the number of a killed process. The
 * connections of the killed process stay dead. */
void memdisk_revive(struct memdisk *d, unsigned process);
/* Kills a simulated process, as SIGKILL would. */
void memdisk_kill(struct memdisk *d, unsigned process);
int memdisk_is_dead(const struct memdisk *d, unsigned process);
/*
 * Cuts the power: kills all processes, and keeps the unsynced changes that
 * `left` selects. Random choices depend only on the seed.
 */
void memdisk_cut(struct memdisk *d, enum memdisk_left left, uint64_t seed);
/*
 * Schedules a kill of the simulated `process`. It dies at its nth call of the
 * kind `call` from now on, before that call takes effect. If `process` is
 * negative, the calls of all processes count, and the process that makes the nth
 * call dies. An `nth` of 0 cancels the kill.
 *
 * The callback `died` may be NULL. It runs inside the fatal call, and may itself
 * call memdisk_cut and memdisk_die_at.
 */
void memdisk_die_at(struct memdisk *d, int process, enum memdisk_call call,
    uint64_t nth, void (*died)(void *ctx), void *ctx);

/* ---- Failing calls ----------------------------------------------------- */

/*
 * Makes the nth call of the kind `call` from now on fail. That call does nothing
 * and returns `rc`, such as SQLITE_IOERR_WRITE, SQLITE_FULL or SQLITE_NOMEM. If
 * `for_good` is set, all later calls of that kind fail too. If `is_half` is set, a
 * failing write still writes half its data. An `nth` of 0 cancels the failure.
 * Unlock and barrier calls never fail and are not counted.
 */
void memdisk_fail(struct memdisk *d, enum memdisk_call call, uint64_t nth,
    int rc, int for_good, int is_half);
/*
 * Returns the number of calls of this kind so far. Failed calls count, but calls
 * by killed processes do not.
 */
uint64_t memdisk_calls(const struct memdisk *d, enum memdisk_call call);
/*
 * Limits the total size of all files except the -shm. A write beyond the limit
 * writes the part that fits and returns SQLITE_FULL. 0 means no limit.
 */
void memdisk_room(struct memdisk *d, size_t bytes);
/* Makes failed syncs behave as on Linux.  It marks the pages as clean, so reads still
 * see their new content, but a later sync does not store it. */
void memdisk_forget(struct memdisk *d);
/* If `lies` is 1, syncs report success but do nothing, as on some real disks. */
void memdisk_lie(struct memdisk *d, int lies);
/*
 * Sets the sector size: 512 (the default) or 4096 bytes. A power cut keeps or
 * loses each sector of a write as a whole. The size reported to SQLite is always
 * 4096, as in its own VFS.
 */
void memdisk_sector(struct memdisk *d, unsigned bytes);

/* ---- Watching ---------------------------------------------------------- */

/*
 * Sets a callback that runs just before each change to the disk. NULL removes the
 * callback. `how` is the kind of change, with MEMDISK_OPEN for a file's creation.
 *
 * The callback is a place to test a power cut: all data that was reported as
 * durable must be on the disk by then. The callback may kill processes, cut the
 * power, and open connections to other disks.
 */
void memdisk_watch(struct memdisk *d,
    void (*changing)(void *ctx, enum memdisk_call how), void *ctx);
/* Returns the number of changes to the disk so far. */
uint64_t memdisk_changes(const struct memdisk *d);
/* Returns the number of unsynced changes, which a power cut may undo. */
size_t memdisk_pending(const struct memdisk *d);
/* Returns whether the last change was a write to more than one sector, which a
 * power cut could keep in part. */
int memdisk_can_be_torn(const struct memdisk *d);
/* Fills the disk `out` with the files that a power cut would leave on `d` now. */
void memdisk_image(const struct memdisk *d, enum memdisk_left left,
    uint64_t seed, struct memdisk *out);
/* Returns a hash of the names and contents of all files. */
uint64_t memdisk_print(const struct memdisk *d);

/* ---- Time -------------------------------------------------------------- */

/*
 * Sets SQLite's clock and sleep function, for all disks. With NULL, which is
 * the default, the clock stays at 2027-01-15 and a sleep returns at once.
 */
void memdisk_clock(int64_t (*wall_ms)(void *ctx),
    void (*sleep_us)(void *ctx, int us), void *ctx);

/* ---- Contents ---------------------------------------------------------- */

/*
 * Returns a file's bytes for the test to inspect or damage, or NULL if the file
 * does not exist. The pointer is valid until the next change.
 */
unsigned char *memdisk_bytes(
    struct memdisk *d, const char *name, size_t *len_out);
/*
 * Creates or replaces a file, and syncs it. If `bytes` is NULL, deletes the
 * file. No live process may have it open.
 */
void memdisk_put(
    struct memdisk *d, const char *name, const void *bytes, size_t len);

#endif
