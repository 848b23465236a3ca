/* SPDX-License-Identifier: MIT */
/*
 * Sector padding protects a commit from a power cut during the next write.
 *
 * SQLite pads the commits of a connection that was opened with the option
 * sector_padding.  The option is also stored in the database, so that other
 * connections can learn that padding is wanted.  But reading the stored option
 * opens the WAL, and SQLite's padding cannot be switched on after that.  So a
 * writer that was opened without the option adds a filler commit instead.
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

/* Makes a filler commit after a real commit, so that the next write does not
 * touch the real commit's last sector.  If a power cut destroys the filler, no
 * data is lost.  A failure to write the filler is ignored, since the real
 * commit has succeeded. */
void postbag__padding_commit(struct db *db);

#endif
