/* SPDX-License-Identifier: MIT */
/*
 * The condition of the database as the engine's steps find it: stalled writes,
 * corruption, a moved file.  Logs each without flooding the log.  Engine
 * thread.
 */
#ifndef POSTBAG_SRC_STORAGE_STATE_H
#define POSTBAG_SRC_STORAGE_STATE_H

#include "engine/context.h"
#include "engine/write_stall.h"

enum { STORAGE_RETRY_US = 500 * 1000 }; /* after a failed step */

/* Set ctx and zero the rest. */
struct storage_state {
    const struct engine_context *ctx;
    struct write_stall stall;
    int last_error; /* the last one logged */
    struct log_limit error_limit;
    int64_t damage_us; /* when corruption was last seen; 0: never */
    int64_t damage_pause_us;
    int64_t file_check_us; /* next check of has_moved */
    int has_moved;         /* the files or their locks are gone */

    /* The results of db/write_test.h. */
    int access_error, commit_error;
    int64_t write_test_us; /* the next test */
    int64_t commit_test_us, commit_pause_us;
    /* an uncommitted frame left by a successful test */
    uint32_t harmless_frame;
};

/* Update has_moved if a check is due.  Returns 1 if the file has just moved. */
int postbag__storage_check_file(struct storage_state *s, int64_t now_us);
/* Test whether puts can be written, if that is due.  has_changed: there was a
 * commit.  Returns 1 if a commit has failed, which a checkpoint may cure. */
int postbag__storage_test_writes(struct storage_state *s, int64_t now_us,
    const char *lock_path, int has_changed);
/* After each step: its result, and whether it committed anything. */
void postbag__storage_note_writes(
    struct storage_state *s, int64_t now_us, int err, int has_written);
/* Log "what: error", and remember corruption.  Returns 1 if it is the first
 * since the start or the last rebuild. */
int postbag__storage_note_error(
    struct storage_state *s, int64_t now_us, const char *what, int err);
void postbag__storage_note_rebuild(struct storage_state *s);
int postbag__storage_is_damaged(const struct storage_state *s, int64_t now_us);
/* Why nothing can be saved, as named in the live state; "" if all is well. */
const char *postbag__storage_stall_reason(
    const struct storage_state *s, int64_t now_us);
/* The next deadline after a step that met corruption: next_us if it could still
 * send something, otherwise a growing pause. */
int64_t postbag__storage_damage_backoff(
    struct storage_state *s, int64_t now_us, int64_t next_us, int has_sent);

#endif
