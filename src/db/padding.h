/* SPDX-License-Identifier: MIT */
/* The stored option sector_padding.  SQLite decides on padding when a
 * connection opens the WAL, which it must do to read the option. */
#ifndef POSTBAG_SRC_DB_PADDING_H
#define POSTBAG_SRC_DB_PADDING_H

#include "db/handle.h"

/* Stores the option if this connection pads. */
POSTBAG_CHECK int postbag__padding_store(struct db *db);

/* Is the option stored, although this connection does not pad?  1, 0 or an
 * error.  Damage is left to the checks that follow. */
POSTBAG_CHECK int postbag__padding_is_missing(struct db *db);

/* Fills the last sector of a commit with a second, filler commit, which a power
 * cut may destroy.  A failure is ignored, since the first commit has
 * succeeded. */
void postbag__padding_commit(struct db *db);

#endif
