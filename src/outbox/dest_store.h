/* SPDX-License-Identifier: MIT */
/*
 * Adds, removes and pauses destinations.  Each destination has its own ledger.
 * Adding a destination also creates its ledger, with the correct counts.
 * Removing the destination deletes its ledger.
 */
#ifndef POSTBAG_SRC_DEST_STORE_H
#define POSTBAG_SRC_DEST_STORE_H

#include "db/db.h"
#include "postbag/admin.h"

/* Checks that a name is safe to use in file names and in SQL.  OK or EINVAL. */
POSTBAG_CHECK int postbag__dest_check_name(
    const char *name, struct postbag_fault *why);

/* Parses "now" or "oldest".  Returns EINVAL for any other word. */
POSTBAG_CHECK int postbag__dest_from(const char *word, enum postbag_from *out);

/* Adds the destination in a transaction of its own.  An existing destination is
 * left unchanged.  With POSTBAG_FROM_OLDEST, the call reads the whole log once. */
POSTBAG_CHECK int postbag__dest_add(
    struct db *db, const char *name, enum postbag_from from);

/* Removes a destination with its ledger, held rows and broker profile, in a
 * transaction of its own.  The caller must have locked LEASE_FIRST and LEASE_SECOND
 * (lease_locks.h), so that no relay owns the destination.  Returns ENOTFOUND if the
 * destination does not exist, and ESTATE if it is the only one. */
POSTBAG_CHECK int postbag__dest_remove(struct db *db, const char *name);

/* Pauses or resumes a destination, in a transaction of its own.  Returns
 * ENOTFOUND if it does not exist. */
POSTBAG_CHECK int postbag__dest_pause(
    struct db *db, const char *name, int is_paused);

/* Calls `each` for every destination, in the order of their names.  Stops at the
 * first result other than 0, and returns it. */
POSTBAG_CHECK int postbag__dest_each(
    struct db *db, int (*each)(void *ctx, const char *name), void *ctx);

#endif
