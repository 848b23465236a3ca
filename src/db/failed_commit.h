/* SPDX-License-Identifier: MIT */
/*
 * Keeps a commit that has failed on a full disk from reappearing after a crash.
 *
 * SQLite may run out of space after it has written the commit frame, most often
 * while it pads the WAL to a full sector.  It then reports a failure, but rolls
 * back only in memory.  After a crash, WAL recovery would find the commit frame and
 * apply the transaction.  So this module erases that frame.
 */
#ifndef POSTBAG_SRC_DB_FAILED_COMMIT_H
#define POSTBAG_SRC_DB_FAILED_COMMIT_H

#include "db/handle.h"

/* Erases the commit frame of a commit that failed on a full disk.  Call it once the
 * transaction is over.  Returns 1 if the commit cannot reappear after a crash, and
 * 0 if it still may.  Leaves db->fault unchanged. */
POSTBAG_CHECK int postbag__erase_failed_commit(struct db *db);

#endif
