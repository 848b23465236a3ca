/* SPDX-License-Identifier: MIT */
/*
 * The "fuse" is the program's single fault injector. It is armed with the kind
 * of call that fails, the number of that call, and whether later calls fail
 * too. The wrappers for memory, the port, the transport and locks consult it at
 * each call. It is not thread-safe.
 */
#ifndef POSTBAG_TORTURE_FUSE_H
#define POSTBAG_TORTURE_FUSE_H

#include <stdint.h>

enum fuse_group {
    FUSE_SQLITE_MEMORY,
    FUSE_OWN_MEMORY,
    FUSE_PORT,      /* blow.call is an enum sim_call, or FUSE_THREAD_START. */
    FUSE_TRANSPORT, /* blow.call is an enum fake_call */
    FUSE_DISK,      /* blow.call is an enum memdisk_call */
    FUSE_LOCK,      /* blow.call is an enum lock_kind */
    FUSE_STATEMENT  /* blow.code is a Postbag error */
};

/* A kind of fault: which call fails, and how. */
struct blow {
    const char *name;
    enum fuse_group group;
    int call;
    int code; /* the value that the failing call returns */
    /* The error that Postbag must then return. 0 allows any documented error. */
    int expect;
    int is_half; /* for the disk: the write fails halfway */
};

/* Selects the calls that fail. With for_good, all calls after the nth fail
 * too. */
struct moment_of {
    /* The number of the call that fails, from 1. With 0, random calls fail. */
    uint64_t nth;
    int for_good;
    /* If `nth` is 0, each call fails with a probability of per_mille / 1000. `seed`
     * makes that random choice repeatable. */
    uint64_t seed;
    unsigned per_mille;
};

/* The in-memory disk counts its own calls and injects its own failures. The fuse
 * controls the disk through these hooks. */
struct fuse_hooks {
    void (*arm)(const struct blow *blow, const struct moment_of *when);
    /* Returns the number of calls that have failed since arm(). */
    uint64_t (*struck)(void);
    void (*disarm)(void);
};
void fuse_hook(const struct fuse_hooks *hooks);

void fuse_arm(const struct blow *blow, const struct moment_of *when);
/* Stops injecting the fault. Returns the number of calls that failed since
 * fuse_arm. */
uint64_t fuse_disarm(void);
/* Returns how many calls of the armed fault's kind were made since fuse_arm. */
uint64_t fuse_asked(void);
/* Returns the number of calls that failed since fuse_arm. The fault stays
 * armed. */
uint64_t fuse_struck(void);
/* Returns the code with which this call must fail, or 0 if it may proceed. */
int fuse_ask(enum fuse_group group, int call);
/* After fuse_learn, the fuse records which kinds of calls occur, until fuse_disarm
 * is called. fuse_has_learnt returns 1 if the kind of call that `blow` targets was
 * recorded. */
void fuse_learn(void);
int fuse_has_learnt(const struct blow *blow);
/* Returns the armed fault, or NULL. */
const struct blow *fuse_blow(void);

#endif
