/* SPDX-License-Identifier: MIT */
/* A VACUUM that leaves the application's data as it is, rowids included. */
#ifndef POSTBAG_SRC_VACUUM_H
#define POSTBAG_SRC_VACUUM_H

#include "db/db.h"

/*
 * Checks that a vacuum is safe.  Call this before opening the file exclusively.
 * Returns ECORRUPT if the freelist is damaged, because a vacuum could then
 * overwrite rows.
 */
POSTBAG_CHECK int postbag__vacuum_check(struct db *reader);
/*
 * Vacuums the database.  This also cleans up after the repair of a damaged table:
 * it removes the pages that the repair left unused, turns auto-vacuum back on if
 * the repair turned it off, and resets the count of repairs.  Returns ESCHEMA if
 * the schema needs a collation or function of the application.
 */
POSTBAG_CHECK int postbag__vacuum(struct db *db);

#endif
