/* SPDX-License-Identifier: MIT */
/* Tracks the storage faults that the engine's steps run into: stalled writes,
 * corruption, and a database file that was moved.  It logs each fault at a limited
 * rate.  This code runs on the engine's thread. */
#ifndef POSTBAG_SRC_STORAGE_STATE_H
#define POSTBAG_SRC_STORAGE_STATE_H

#include "engine/context.h"
#include "engine/write_stall.h"

enum { STORAGE_RETRY_US = 500 * 1000 }; /* the pause after a failed step */

/* To initialise this struct, set `ctx` and zero the other fields. */
struct storage_state {
    const struct engine_context *ctx;
    struct write_stall stall;
    int last_error; /* the last error that was logged */
    struct log_limit error_limit;
    int64_t damage_us; /* when corruption was last seen, or 0 */
    int64_t damage_pause_us;
    int64_t file_check_us; /* when to update has_moved next */
    int has_moved;         /* the database files or their locks are gone */
    int64_t opened_us;
    int64_t sqlite_check_us; /* when to look for a second SQLite next */

    /* The last results of postbag__test_access and postbag__test_commit. */
    int access_error, commit_error;
    int64_t write_test_us; /* when to test next whether writes work */
    int64_t commit_test_us, commit_pause_us;
    /* The fingerprint of an uncommitted WAL frame that is known to be harmless.  An
     * uncommitted frame usually means that a commit has failed, so the engine
     * checks with a test commit.  But even a successful test commit can leave an
     * uncommitted frame.  That frame is remembered here, so that it does not cause
     * another test. */
    uint32_t harmless_frame;
    int64_t
        lock_test_us; /* when to try the write lock, unless a commit comes */
    atomic_uint locked_since_s; /* belongs to outbox/write_failures.h */
};

/* Updates has_moved if a check is due.  Returns 1 if this call has found that
 * the database file was moved. */
int postbag__storage_check_file(struct storage_state *s, int64_t now_us);
/* Reports a second copy of SQLite in the process, if a check is due.  Call it at the
 * open and in each step.  No step is scheduled for it.  The check needs /proc, and
 * can miss a connection that is open only briefly. */
void postbag__storage_check_sqlite(struct storage_state *s, int64_t now_us);
/* Tests whether the database can be written, if that test is due.  has_changed says
 * whether there was a commit since the last call.  Returns 1 if a test commit has
 * failed.  The caller should then try a checkpoint, which may make writes work
 * again. */
int postbag__storage_test_writes(struct storage_state *s, int64_t now_us,
    const char *lock_path, int has_changed);
/* Logs when writes begin to stall and when they recover.  Call it after each step,
 * with the step's result and whether the step committed anything. */
void postbag__storage_note_writes(
    struct storage_state *s, int64_t now_us, int err, int has_written);
/* Logs the text `what`, followed by the error.  If the error is corruption, it also
 * records the time.  Returns 1 for the first corruption since the start or the last
 * rebuild. */
int postbag__storage_note_error(
    struct storage_state *s, int64_t now_us, const char *what, int err);
void postbag__storage_note_rebuild(struct storage_state *s);
int postbag__storage_is_damaged(const struct storage_state *s, int64_t now_us);
/* Returns why nothing can be saved, as one word for the relay's state file.
 * Returns "" if all is well. */
const char *postbag__storage_stall_reason(
    const struct storage_state *s, int64_t now_us);
/* Call this after a step that ran into corruption.  Returns the time of the next
 * step.  If the step sent something despite the corruption (has_sent), the result
 * is simply next_us.  Otherwise the next step is delayed, and the delay grows each
 * time. */
int64_t postbag__storage_damage_backoff(
    struct storage_state *s, int64_t now_us, int64_t next_us, int has_sent);

#endif
