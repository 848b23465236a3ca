/* SPDX-License-Identifier: MIT */
/*
 * Stores the option sector_padding in the database.  The stored option cannot
 * switch padding on for a connection: SQLite decides on padding when it opens
 * the WAL, which is before the option can be read.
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

/* Makes a filler commit after a real commit, to fill the real one's last
 * sector.  A power cut may destroy the filler without harm.  A failure of the
 * filler is ignored, since the real commit has succeeded. */
void postbag__padding_commit(struct db *db);

#endif
