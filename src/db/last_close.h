/* SPDX-License-Identifier: MIT */
/*
 * Closes a connection without deleting the WAL file, because allocating that file
 * again would wear the flash.
 *
 * A WAL file that stays behind is a risk.  If someone later restored the database
 * file from a backup, SQLite would apply the old frames to the restored file.  To
 * prevent that, this module invalidates the frames when the last connection closes.
 */
#ifndef POSTBAG_SRC_DB_LAST_CLOSE_H
#define POSTBAG_SRC_DB_LAST_CLOSE_H

#include "db/handle.h"

/* Closes db->handle.  If this is the last connection and its checkpoint
 * succeeds, all frames of the WAL are invalidated, but the file keeps its size.
 * Otherwise the WAL is left unchanged. */
void postbag__close_and_clear_wal(struct db *db);

#endif
