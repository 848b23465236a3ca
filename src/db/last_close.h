/* SPDX-License-Identifier: MIT */
/*
 * The WAL outlives our last connection, because laying it out anew costs flash.
 * Its frames must not: SQLite would apply them to a restored database file.
 */
#ifndef POSTBAG_SRC_DB_LAST_CLOSE_H
#define POSTBAG_SRC_DB_LAST_CLOSE_H

#include "db/handle.h"

/* Closes db->handle.  If it is the last connection and its checkpoint succeeds,
 * the WAL keeps its size but holds no valid frame.  Otherwise it is unchanged. */
void postbag__close_and_clear_wal(struct db *db);

#endif
