/* SPDX-License-Identifier: MIT */
/*
 * Keeps track of SQLite's descriptors for the databases that Postbag has claimed.
 *
 * A claimed database and its -shm file each get a *lock descriptor*,
 * which holds SQLite's locks (lock_hook.c).  SQLite's own descriptors cannot hold
 * them.  It has several for one database, and a forked child would keep the locks
 * of a parent that was killed.  A child closes its lock descriptors at once.
 *
 * Closing any descriptor of a file drops the POSIX locks of a second copy of SQLite.
 * So once such a copy is known, SQLite's descriptors and the lock descriptors stay
 * open, without locks, until their file is deleted.  SQLite gets them back when it
 * opens the file.
 */
#ifndef POSTBAG_LINUX_LOCK_DESCRIPTORS_H
#define POSTBAG_LINUX_LOCK_DESCRIPTORS_H

#include <stdatomic.h>

#include "open_files.h"

/* A claim lasts until the process ends. */
struct claim {
    struct claim *next;
    /* Set while SQLite's locks go to the lock descriptors.  Until then, it may have
     * POSIX locks from before the claim, with which a lock descriptor's locks would
     * conflict. */
    atomic_int uses_lock_fds;
    atomic_int is_single;    /* it was claimed for the VFS unix-excl */
    atomic_int is_inherited; /* by a forked child, which has yet to use it */
    int has_second_copy;
    char path[]; /* the real path */
};

struct lock_fd {
    struct lock_fd *_Atomic next;
    struct claim *claim;
    struct descriptor file;
    int is_shm;
    atomic_uint
        held; /* a bit for each of SQLite's locks that the lock descriptor has */
};

typedef int open_call(const char *path, int flags, int mode);
typedef int close_call(int fd);

/* Call this once, before all else, with the functions that SQLite has used so far.
 * Returns 0 if memory has run out. */
int postbag__lock_fds_start(open_call *open_fd, close_call *close_fd);
/* These replace the two functions inside SQLite. */
int postbag__lock_fds_open(const char *path, int flags, int mode);
int postbag__lock_fds_close(int fd);

/* Returns the claim on the database at the real path, or NULL without memory. */
struct claim *postbag__lock_fds_claim(const char *real);

/* Returns the lock descriptor for a descriptor of SQLite, valid until SQLite closes that.
 * Returns NULL if the file is not claimed, or if no lock descriptor can be opened. */
struct lock_fd *postbag__lock_fds_find(int fd);

/* Returns 1 if SQLite uses a deleted -shm file with a -wal file that is still there.
 * Other processes may then have added frames that its index lacks. */
int postbag__lock_fds_has_stale_index(const struct claim *c);

/* If the database at `real` is claimed and does not use its lock descriptors yet, calls
 * `move` and returns its result.  Otherwise returns 0.  The caller must have a
 * connection that has read the database.  `shm` is NULL if SQLite has shown no -shm
 * file. */
int postbag__lock_fds_hand_over(
    const char *real, int (*move)(struct lock_fd *db, struct lock_fd *shm));

#endif
