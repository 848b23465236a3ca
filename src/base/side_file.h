/* SPDX-License-Identifier: MIT */
/*
 * Handles the small files that belong to a database: the lock files, the file
 * that detects a restored database, and the relay's state file.
 *
 * These files get the owner and mode of the database, as SQLite's -wal and -shm
 * files do.  Otherwise a command run as root could create a file that the
 * service cannot open.
 *
 * After an error, *why has the path and the operating system's reason.  `why`
 * may be NULL.  Any thread may call these functions.
 */
#ifndef POSTBAG_SRC_SIDE_FILE_H
#define POSTBAG_SRC_SIDE_FILE_H

#include "postbag/port.h"
#include "postbag/postbag.h"

/* Locks the file `path` with the port's lock_file.  If it is already locked, this
 * returns EBUSY and leaves *why unchanged. */
POSTBAG_CHECK int postbag__side_lock(const struct postbag_port *port,
    const char *db_path, const char *path, struct postbag_lock **out,
    struct postbag_fault *why);

/* Replaces the content of the file `path`, with the port's replace_file. */
POSTBAG_CHECK int postbag__side_replace(const struct postbag_port *port,
    const char *db_path, const char *path, const void *buf, size_t len,
    struct postbag_fault *why);

/* Like postbag__side_replace, but writes in place if the port can.  That wears the
 * flash less, but a reader may then see a mix of the old and the new content. */
POSTBAG_CHECK int postbag__side_overwrite(const struct postbag_port *port,
    const char *db_path, const char *path, const void *buf, size_t len,
    struct postbag_fault *why);

/* Reads the file `path` with port->read_file.  The port must provide that
 * function. */
POSTBAG_CHECK int postbag__side_read(const struct postbag_port *port,
    const char *path, void *buf, size_t size, size_t *len_out,
    struct postbag_fault *why);

/* Takes a fault from one of the functions above, and returns the part of its text
 * that is the operating system's reason. */
const char *postbag__side_reason(const struct postbag_fault *fault);

/* Give a file the owner and mode of the database, as far as the port can. */
void postbag__side_inherit(
    const struct postbag_port *port, const char *db_path, const char *path);

/* Fails if the database is on a network file system.  Also fails if the database
 * file itself is mounted, instead of the folder that contains it. */
POSTBAG_CHECK int postbag__storage_check(const struct postbag_port *port,
    const char *db_path, struct postbag_fault *why);
/* Fails if the database file itself is mounted, instead of its folder.  Unlike
 * postbag__storage_check, this allows a network file system, because tools may open
 * a copy of the database there. */
POSTBAG_CHECK int postbag__mount_check(const struct postbag_port *port,
    const char *db_path, struct postbag_fault *why);

#endif
