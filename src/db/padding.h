/* SPDX-License-Identifier: MIT */
/*
 * Stores the option sector_padding in the database. SQLite decides on padding
 * when a connection opens the WAL, so that is already decided by the time the
 * stored option can be read.
 */
#ifndef POSTBAG_SRC_DB_PADDING_H
#define POSTBAG_SRC_DB_PADDING_H

#include "db/handle.h"

/* Stores the option sector_padding in the database, if this connection was opened
 * with it. */
POSTBAG_CHECK int postbag__padding_store(struct db *db);

/* Returns 1 if the database has sector_padding stored but this connection was
 * opened without it, 0 if not, or an error.  Corruption is not reported here, but
 * left to later checks. */
POSTBAG_CHECK int postbag__padding_is_missing(struct db *db);

/* Fills the last sector of a commit with a second, filler commit, which a power
 * cut may destroy.  A failure is ignored, since the first commit has
 * succeeded. */
void postbag__padding_commit(struct db *db);

#endif
