/* SPDX-License-Identifier: MIT */
/*
 * Finds out whether puts can be written, without wearing idle storage.
 *
 * A write that fails, as by a quota, a file size limit or a failed sync, leaves
 * a frame after the WAL's last commit.  So does a large rollback.  Only a
 * commit can tell them apart, so a test commit is made only if there is such a
 * frame.
 */
#ifndef POSTBAG_SRC_DB_WRITE_TEST_H
#define POSTBAG_SRC_DB_WRITE_TEST_H

#include "base/shared.h"
#include "db/handle.h"

/* Writes nothing.  EIO if the database's files cannot be opened for writing.
 * lock_path: a lock file beside them that exists. */
POSTBAG_CHECK int postbag__test_access(
    struct db *db, const struct postbag_port *port, const char *lock_path);

/* Identifies the frame after the last commit; 0: there is none. */
uint32_t postbag__uncommitted_frame(struct db *db);

/* Makes a small durable commit.  Unless is_retry, it does nothing if that frame
 * belonged to a transaction that has committed since. */
POSTBAG_CHECK int postbag__test_commit(
    struct db *db, struct shared *shared, int is_retry);

#endif
