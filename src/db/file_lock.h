/* SPDX-License-Identifier: MIT */
/*
 * An exclusive lock that SQLite holds on an empty file.  Unlike the port's locks, it can
 * be shared with programs in any language that has SQLite.  It writes nothing, ends with
 * its process, and is not inherited by a child.
 */
#ifndef POSTBAG_SRC_DB_FILE_LOCK_H
#define POSTBAG_SRC_DB_FILE_LOCK_H

#include "db/handle.h"

/* Locks the file whose name is that of db's file with `suffix`.  A new file gets the
 * database's owner and mode.  Returns OK, EBUSY, EIO or ENOMEM, with the cause in
 * db->fault. */
POSTBAG_CHECK int postbag__file_lock_take(struct sqlite3 **out, struct db *db,
    const struct postbag_port *port, const char *suffix, int wait_ms);
/* Accepts NULL. */
void postbag__file_lock_release(struct sqlite3 *lock);
/* Returns 1 if any process, including this one, holds that lock. */
int postbag__file_lock_is_held(struct db *db, const char *suffix);

#endif
