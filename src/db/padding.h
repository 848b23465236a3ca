/* SPDX-License-Identifier: MIT */
/*
 * Sector padding protects a commit from a power cut during the next write.
 *
 * SQLite pads the commits of a connection that was opened with the option
 * sector_padding.  The option is also stored in the database, so that other
 * connections can learn that padding is wanted.
 *
 * But SQLite's padding must be switched on before the WAL is opened, and reading
 * the stored option opens the WAL.  So a writer that was opened without the option
 * adds a filler commit instead.
 */
#ifndef POSTBAG_SRC_DB_PADDING_H
#define POSTBAG_SRC_DB_PADDING_H

#include "db/handle.h"

/* Stores the option sector_padding in the database, if this connection was opened
 * with it. */
POSTBAG_CHECK int postbag__padding_store(struct db *db);

/* Returns 1 if this connection lacks the option sector_padding although the option
 * is stored in the database.  Otherwise returns 0 or an error.  Corruption gives 0,
 * and is left for later checks to report. */
POSTBAG_CHECK int postbag__padding_is_missing(struct db *db);

/* Makes a filler commit after a real commit, so that the next write does not
 * touch the real commit's last sector.  If a power cut destroys the filler, no
 * data is lost.  A failure to write the filler is ignored, since the real
 * commit has succeeded. */
void postbag__padding_commit(struct db *db);

#endif
