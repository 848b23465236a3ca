/* SPDX-License-Identifier: MIT */
/*
 * Keeps a failed sync from taking later commits with it.
 *
 * Linux marks a page as clean when its write has failed, so no later sync stores it.
 * If that page held an earlier commit without a sync, the WAL on disk now has a gap.
 * After a power cut, recovery stops at the gap, and every later commit is lost.
 *
 * A checkpoint copies the commits from the page cache to the database.  The next
 * commit then restarts the WAL, which has no gap from then on.  That commit must
 * follow at once, or a power cut would put the pages before the gap over newer ones.
 */
#ifndef POSTBAG_SRC_DB_FAILED_SYNC_H
#define POSTBAG_SRC_DB_FAILED_SYNC_H

#include "db/handle.h"

/* Call this after a commit or a sync has failed with EIO.  It asks the engine of this
 * process to close the gap.  Without an engine, it tries that itself, once.  Leaves
 * db->fault unchanged. */
void postbag__note_failed_sync(struct db *db);

#endif
