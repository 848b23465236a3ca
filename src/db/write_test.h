/* SPDX-License-Identifier: MIT */
/*
 * Finds out whether puts can be written, without wearing idle storage.
 *
 * A write can fail because of a quota, a file size limit or a failed sync.  It
 * then leaves a frame after the WAL's last commit.  But a large rollback leaves
 * such a frame too.  So when such a frame appears, a test commit finds out whether
 * writes really fail.  Without such a frame, nothing is written.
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
 * Makes a small durable commit as a test.  If is_retry is 0, it first checks under
 * the write lock that the WAL still has an uncommitted frame, and skips the test if
 * not.
 */
POSTBAG_CHECK int postbag__test_commit(
    struct db *db, struct shared *shared, int is_retry);

#endif
