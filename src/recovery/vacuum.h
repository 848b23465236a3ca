/* SPDX-License-Identifier: MIT */
/* A VACUUM that leaves the application's data as it is, rowids included. */
#ifndef POSTBAG_SRC_VACUUM_H
#define POSTBAG_SRC_VACUUM_H

#include "db/db.h"

/*
 * Call this before opening the file exclusively. Returns ECORRUPT if the
 * freelist is damaged, so that a vacuum could overwrite rows.
 */
POSTBAG_CHECK int postbag__vacuum_check(struct db *reader);
/*
 * Vacuums the database. This destroys the unused pages that rebuilds have left,
 * restores auto-vacuum and clears the count of damage. Returns ESCHEMA if the
 * schema needs a collation or function of the application.
 */
POSTBAG_CHECK int postbag__vacuum(struct db *db);

#endif
