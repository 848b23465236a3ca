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
 * Tests whether writes succeed, by making a small durable commit.
 *
 * The test is needed when the WAL ends with an uncommitted frame, which suggests
 * that a commit has failed.  But the frame may belong to a write that is still in
 * progress.  So this function takes the write lock, and skips the test if no
 * uncommitted frame remains.  To repeat a failed test, set is_retry.  The test is
 * then never skipped.
 */
POSTBAG_CHECK int postbag__test_commit(
    struct db *db, struct shared *shared, int is_retry);

#endif
