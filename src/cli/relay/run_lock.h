/* SPDX-License-Identifier: MIT */
/*
 * Lets only one program of a consumer run at a time, across relays and their
 * crashes.  A relay locks the file <db>-exec-<hash of the consumer> for each
 * run.  The file describes the run until the program has exited by itself.  A
 * relay that finds such a description ends the run's surviving processes before
 * it starts another program.  The file is never synced, since no process
 * survives a power cut.
 */
#ifndef POSTBAG_CLI_RUN_LOCK_H
#define POSTBAG_CLI_RUN_LOCK_H

#include <stdint.h>

#define RUN_VARIABLE "POSTBAG_RUN"

/* The boot and the PID namespace within which process ids are valid. */
struct pid_space {
    uint8_t boot[16];
    uint64_t inode;          /* of the namespace; inodes are reused */
    int64_t init_started_ms; /* start of process 1; 0: hidden */
};

/* The lock file stores this struct as raw bytes.  It is used only within the
 * same pid_space. */
struct run {
    struct pid_space space;
    int64_t session;             /* 0: no run */
    int64_t before_ms, after_ms; /* boot time, around the fork */
    int64_t timeout_ms;
    char id[48]; /* the value of RUN_VARIABLE */
};

/* The owner sets the three strings, sets fd to -1, and zeroes the rest. */
struct run_lock {
    const char *db_path, *db_name, *consumer;
    int fd;
    struct run run;           /* the next or current one */
    int64_t waiting_since_ms; /* start of the wait for survivors; 0: none */
    int logged_error;
};

/* Returns 1 if a program may start.  Does not block; call it again after 0. */
int run_lock_try(struct run_lock *l);
/* Call this before the fork.  Returns the value for RUN_VARIABLE. */
const char *run_lock_prepare(struct run_lock *l, uint32_t timeout_ms);
/* Call this in the child, once it leads a session.  It is async-signal-safe.
 * Returns 0, or -1 with errno set. */
int run_lock_note_start(void *lock);
/* The program has exited by itself, so its background processes may stay. */
void run_lock_note_exit(struct run_lock *l);
void run_lock_release(struct run_lock *l);

#endif
