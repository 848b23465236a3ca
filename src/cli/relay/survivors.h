/* SPDX-License-Identifier: MIT */
/*
 * Finds, in /proc, the processes that are left of a run that was cut short.
 *
 * The program led a session, so the members of that session are its own.  A
 * process that has started another session is known by POSTBAG_RUN in its
 * environment.  It may be a daemon that is meant to stay.
 */
#ifndef POSTBAG_CLI_SURVIVORS_H
#define POSTBAG_CLI_SURVIVORS_H

#include <stdint.h>

#define RUN_VARIABLE "POSTBAG_RUN"

/* Process ids have a meaning only within this. */
struct pid_space {
    uint8_t boot[16];
    uint64_t inode;          /* of the namespace; inodes are reused */
    int64_t init_started_ms; /* of process 1; 0: hidden */
};

/* Stored as it is, and read only within the same pid_space. */
struct run {
    struct pid_space space;
    int64_t session;             /* 0: no run */
    int64_t before_ms, after_ms; /* boot time, around the fork */
    int64_t timeout_ms;
    char id[48]; /* the value of RUN_VARIABLE */
};

/* One process id of each kind, or 0. */
struct survivors {
    int member;
    int detached;
};

/* Returns 0 if /proc does not show this process's namespace. */
int survivors_space(struct pid_space *out);

/* Sends `signal`, unless it is 0, to the members of the session.  Returns 0, or
 * an errno if some processes could not be examined. */
int survivors_find(const struct run *run, int signal, struct survivors *out);

#endif
