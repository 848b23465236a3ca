/* SPDX-License-Identifier: MIT */
/*
 * Finds out whether the database can still be written.  To spare the flash, it
 * makes a test commit only after a sign of trouble.
 *
 * That sign is an uncommitted frame at the end of the WAL.  A write leaves such a
 * frame if it fails because of a quota, a file size limit or a failed sync.  But a
 * large rollback leaves one too.  The test commit tells the two cases apart.
 */
#ifndef POSTBAG_SRC_DB_WRITE_TEST_H
#define POSTBAG_SRC_DB_WRITE_TEST_H

#include "base/shared.h"
#include "db/handle.h"

/* Returns EIO if the database's files cannot be opened for writing.  It writes
 * nothing.  lock_path names an existing lock file in the database's folder. */
POSTBAG_CHECK int postbag__test_access(
    struct db *db, const struct postbag_port *port, const char *lock_path);

/* Returns a nonzero fingerprint of the WAL frame that follows the last commit, or 0
 * if there is no such frame. */
uint32_t postbag__uncommitted_frame(struct db *db);

/*
 * Makes a small durable commit, to test whether writes succeed.  It first takes the
 * write lock, and commits only if the WAL still ends with an uncommitted frame.
 * Set is_retry after a failed test, to commit in any case.
 */
POSTBAG_CHECK int postbag__test_commit(
    struct db *db, struct shared *shared, int is_retry);

#endif
