/* SPDX-License-Identifier: MIT */
/* The size of stored values, without loading them. */
#ifndef POSTBAG_SRC_DB_SIZE_H
#define POSTBAG_SRC_DB_SIZE_H

#include "db/db.h"

/* From now on a statement fails with ETOOBIG instead of loading a larger value.
 * Returns the previous limit. */
int postbag__db_limit_values(struct db *db, int bytes);

/*
 * Returns the size of a text or blob in bytes, 0 for another type or a missing
 * row, or a negative error.
 */
POSTBAG_CHECK int postbag__db_value_size(
    struct db *db, const char *table, const char *column, int64_t rowid);

#endif
