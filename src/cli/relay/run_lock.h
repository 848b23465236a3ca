/* SPDX-License-Identifier: MIT */
/* Ensures that only one instance of a consumer's `exec` program runs at a time,
 * even with several relays or after a crash.
 *
 * For each run, the relay locks the file <db>-exec-<hash of the consumer>, and
 * writes a record of the run into it.  It clears the record when the program exits
 * by itself.
 *
 * So a relay that finds a record knows that a run was interrupted.  It ends the
 * remaining processes of that run before it starts the program again.
 *
 * The file is never synced.  No process survives a power cut, so the record is not
 * needed after one. */
#ifndef POSTBAG_CLI_RUN_LOCK_H
#define POSTBAG_CLI_RUN_LOCK_H

#include <stdint.h>

#define RUN_VARIABLE "POSTBAG_RUN"

/* The boot and the PID namespace within which process ids are valid. */
struct pid_space {
    uint8_t boot[16];
    /* The inode of the PID namespace.  It does not identify the namespace by
     * itself, because a later namespace can get the same inode. */
    uint64_t inode;
    /* The start time of process 1, or 0 if /proc hides that process.  This time
     * distinguishes two namespaces that have the same inode. */
    int64_t init_started_ms;
};

/* The record of one run of a consumer's program.  The lock file stores it as raw
 * bytes.  A record from another boot or PID namespace (`space`) is ignored. */
struct run {
    struct pid_space space;
    int64_t session; /* the program's session id; 0 if there is no run */
    /* The time since boot, taken just before and just after the fork.  These times
     * help to decide from a process's start time whether the process belongs to the
     * run. */
    int64_t before_ms, after_ms;
    int64_t timeout_ms;
    char id[48]; /* the value of RUN_VARIABLE */
};

/* Before the first use, set db_path, db_name and consumer, set fd to -1, and zero
 * the rest. */
struct run_lock {
    const char *db_path, *db_name, *consumer;
    int fd;
    struct run run; /* the run that is prepared or in progress */
    /* The time at which the relay began to wait for an interrupted run's processes
     * to end.  0 if it is not waiting. */
    int64_t waiting_since_ms;
    int logged_error;
};

/* Try to take the lock, without blocking.  Returns 1 if the consumer's program may
 * start.  If it returns 0, call it again later. */
int run_lock_try(struct run_lock *l);
/* Call this before the fork.  Returns the value for RUN_VARIABLE. */
const char *run_lock_prepare(struct run_lock *l, uint32_t timeout_ms);
/* Record the run in the lock file.  Call this in the child, after setsid.  It is
 * async-signal-safe.  Returns 0, or -1 with errno set. */
int run_lock_note_start(void *lock);
/* Record that the program has exited by itself.  Processes that it left in the
 * background are then not killed before the next run. */
void run_lock_note_exit(struct run_lock *l);
void run_lock_release(struct run_lock *l);

#endif
