/* SPDX-License-Identifier: MIT */
/*
 * See db_size.h.  This file gets a value's size from SQLite's blob API, which
 * reads only the record's header.  The SQL function length() would load a text
 * value completely.
 */
#include "db/db_size.h"

#include <sqlite3.h>

int postbag__db_limit_values(struct db *db, int bytes)
{
    return sqlite3_limit(db->handle, SQLITE_LIMIT_LENGTH, bytes);
}

int postbag__db_value_size(
    struct db *db, const char *table, const char *column, int64_t rowid)
{
    sqlite3_blob *blob = NULL;
    int rc =
        sqlite3_blob_open(db->handle, "main", table, column, rowid, 0, &blob);
    int size;

    if (rc != SQLITE_OK)
        return rc == SQLITE_ERROR ? 0 : postbag__db_fault(db, rc);
    size = sqlite3_blob_bytes(blob);
    (void)sqlite3_blob_close(blob);
    return size;
}
