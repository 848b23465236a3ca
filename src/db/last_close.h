/* SPDX-License-Identifier: MIT */
/*
 * The WAL file is kept after our last connection closes, because allocating it
 * again wears the flash. Its frames must be invalidated, or SQLite would apply
 * them to a database file restored from a backup.
 */
#ifndef POSTBAG_SRC_DB_LAST_CLOSE_H
#define POSTBAG_SRC_DB_LAST_CLOSE_H

#include "db/handle.h"

/* Closes db->handle.  If this is the last connection and its checkpoint
 * succeeds, all frames of the WAL are invalidated, but the file keeps its size.
 * Otherwise the WAL is left unchanged. */
void postbag__close_and_clear_wal(struct db *db);

#endif
