/* SPDX-License-Identifier: MIT */
/*
 * Reads a command's attribute expirytime at its arrival, and spells it for storing.
 *
 * C reads the stored attribute with base/rfc3339.h, but the clients and plain SQL read it
 * with SQLite.  Each accepts spellings that the other ignores.  So a time that either can
 * read is stored in a spelling that both read alike.
 */
#ifndef POSTBAG_SRC_INBOX_EXPIRYTIME_H
#define POSTBAG_SRC_INBOX_EXPIRYTIME_H

#include "base/rfc3339.h"
#include "db/db.h"

#define EXPIRYTIME "expirytime"

/* Returns 1, 0 if the text is not a time, or an error. */
POSTBAG_CHECK int postbag__expirytime_read(
    struct db *db, const char *text, int64_t *wall_ms_out);

/* Writes the time in UTC, with milliseconds only if it has any. */
void postbag__expirytime_write(int64_t wall_ms, char out[RFC3339_SIZE]);

#endif
