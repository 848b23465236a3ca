/* SPDX-License-Identifier: MIT */
/* Helps to avoid loading a very large text or blob into memory. */
#ifndef POSTBAG_SRC_DB_SIZE_H
#define POSTBAG_SRC_DB_SIZE_H

#include "db/db.h"

/* Limits the size of a text or blob on this connection to `bytes`.  A statement
 * that would load a larger value fails with ETOOBIG.  Returns the previous
 * limit. */
int postbag__db_limit_values(struct db *db, int bytes);

/*
 * Returns the size of a text or blob in bytes, 0 for another type or a missing
 * row, or a negative error.
 */
POSTBAG_CHECK int postbag__db_value_size(
    struct db *db, const char *table, const char *column, int64_t rowid);

#endif
