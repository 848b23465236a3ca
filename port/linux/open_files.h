/* SPDX-License-Identifier: MIT */
/* Finds the descriptors that this process has for the files of a database. */
#ifndef POSTBAG_LINUX_OPEN_FILES_H
#define POSTBAG_LINUX_OPEN_FILES_H

#include <fcntl.h>
#include <stdint.h>
#include <sys/types.h>

/* The bytes that SQLite locks, in the database and in the -shm file. */
enum {
    PENDING_BYTE = 0x40000000,
    SHARED_FIRST = PENDING_BYTE + 2,
    SHARED_BYTES = 510,
    SHM_WRITER = 120,
    SHM_CHECKPOINTER = 121,
    SHM_IN_USE = 128
};

enum { NAME_BYTES = 1024 }; /* twice the longest path that SQLite allows */

/* The flag by which a lock descriptor (lock_descriptors.h) is recognized, also by the
 * Python client and by another copy of Postbag in the process.  SQLite never sets it. */
enum { LOCK_FD_FLAG = O_APPEND };

struct descriptor {
    int fd; /* -1 if the file is not open */
    dev_t device;
    ino_t inode;
};

struct open_files {
    struct descriptor db, shm, wal, deleted;
    struct descriptor db_lock_fd, shm_lock_fd;
    /* One copy of SQLite opens the -shm file once, for all its connections.  It opens
     * it again only for another database file that has replaced the first, so the
     * count is 0 in that case. */
    uint32_t shm_count;
};

/* `real` is the database's real path, or NULL if that is unknown.  This looks at
 * every descriptor of the process, and finds none without /proc. */
struct open_files postbag__linux_open_files(const char *real);
/* Gets the real path of the descriptor's file, or "". */
void postbag__linux_name_of(int fd, char out[NAME_BYTES]);
/* Returns the file that `fd` is open for.  The result's fd is -1 on an error. */
struct descriptor postbag__linux_descriptor(int fd);
/* Returns the number of hard links to the descriptor's file, which is 0 once the
 * file is deleted.  Returns -1 if the descriptor was closed or reused. */
long postbag__linux_links(const struct descriptor *d);

#endif
