/* SPDX-License-Identifier: MIT */
/*
 * Internals of the admin API, which tools use.  A handle has one connection, with
 * read transactions for queries and short write transactions for repairs.  A handle
 * never talks to an engine.  Instead, the relay notices the changes in the
 * database.  All calls run on the caller's thread.
 */
#ifndef POSTBAG_SRC_ADMIN_H
#define POSTBAG_SRC_ADMIN_H

#include "base/moment.h"
#include "db/db.h"
#include "postbag/admin.h"

struct postbag_admin {
    struct db db;
    const struct postbag_port *port;
    uint8_t boot[16];
    int is_writable;
    /* The writer for puts, or NULL before the first put.  It stays open, because
     * compiling its INSERT costs far more than a put. */
    struct postbag_writer *writer;
    /* The number of WAL frames when a put last checked the WAL against the free
     * space.  The next check waits until the WAL has grown by some more frames. */
    int64_t checked_frames;
};

/* Copies and validates the configuration.  It also refuses a database file that
 * is mounted without its folder.  Errors, such as EVERSION and EINVAL, are
 * explained in `why`. */
POSTBAG_CHECK int postbag__admin_adopt(struct postbag_admin_config *to,
    const struct postbag_admin_config *from, struct postbag_fault *why);
/* Copies as much of the result `full` to the caller's struct `out` as fits its
 * struct_size.  Returns EVERSION, and sets the handle's fault, if struct_size
 * is unset or too large. */
POSTBAG_CHECK int postbag__admin_hand_out(
    struct postbag_admin *a, void *out, const void *full, size_t size);
/* Returns dest, or "main" if it is NULL. */
const char *postbag__admin_dest(const char *dest);
/* Checks that the handle may write.  Returns ESTATE if it was opened
 * read-only. */
POSTBAG_CHECK int postbag__admin_writable(struct postbag_admin *a);

#endif
