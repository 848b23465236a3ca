/* SPDX-License-Identifier: MIT */
/*
 * The small files that belong to a database: locks, the witness, the live
 * state.  Like SQLite's -wal and -shm they get the owner and mode of the
 * database, so that one run as root does not lock the service out.  An error
 * fills *why (may be NULL) with the path and the system's reason.  Any thread.
 */
#ifndef POSTBAG_SRC_SIDE_FILE_H
#define POSTBAG_SRC_SIDE_FILE_H

#include "postbag/port.h"
#include "postbag/postbag.h"

/* As the port's lock_file.  EBUSY leaves *why as it is. */
POSTBAG_CHECK int postbag__side_lock(const struct postbag_port *port,
    const char *db_path, const char *path, struct postbag_lock **out,
    struct postbag_fault *why);

/* As the port's replace_file. */
POSTBAG_CHECK int postbag__side_replace(const struct postbag_port *port,
    const char *db_path, const char *path, const void *buf, size_t len,
    struct postbag_fault *why);

/* As the port's read_file, which it must have. */
POSTBAG_CHECK int postbag__side_read(const struct postbag_port *port,
    const char *path, void *buf, size_t size, size_t *len_out,
    struct postbag_fault *why);

/* Returns only the system's reason for a fault that a function above has
 * filled. */
const char *postbag__side_reason(const struct postbag_fault *fault);

/* Give a file the owner and mode of the database, as far as the port can. */
void postbag__side_inherit(
    const struct postbag_port *port, const char *db_path, const char *path);

/* As the port's storage_check, for the database itself. */
POSTBAG_CHECK int postbag__storage_check(const struct postbag_port *port,
    const char *db_path, struct postbag_fault *why);
/* Refuses only a file that is mounted without its folder.  Tools may still open
 * a copy on a network file system. */
POSTBAG_CHECK int postbag__mount_check(const struct postbag_port *port,
    const char *db_path, struct postbag_fault *why);

#endif
