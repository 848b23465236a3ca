/* SPDX-License-Identifier: MIT */
/*
 * The fault injector makes chosen calls fail, so that the tests can check how
 * Postbag handles each error.
 *
 * A test arms it with a fault_spec (which kind of call fails) and a fault_trigger
 * (when it fails). The wrappers for memory, the port, the transport and locks then
 * ask it whether each call must fail.
 *
 * The program has a single injector, which is not thread-safe.
 */
#ifndef POSTBAG_TORTURE_INJECTOR_H
#define POSTBAG_TORTURE_INJECTOR_H

#include <stdint.h>

enum fault_group {
    FAULT_SQLITE_MEMORY,
    FAULT_OWN_MEMORY,
    FAULT_PORT,      /* `call` is an enum sim_call, or FUSE_THREAD_START. */
    FAULT_TRANSPORT, /* `call` is an enum fake_call */
    FAULT_DISK,      /* `call` is an enum memdisk_call */
    FAULT_LOCK,      /* `call` is an enum lock_kind */
    FAULT_STATEMENT  /* `code` is a Postbag error */
};

/* A kind of fault: which call fails, and how. */
struct fault_spec {
    const char *name;
    enum fault_group group;
    int call;
    int code; /* the value that the failing call returns */
    /* The error that Postbag must then return. 0 allows any documented error. */
    int expect;
    int is_half; /* for the disk: the write fails halfway */
};

/* Selects which calls fail. If `for_good` is set, call number `nth` and all later
 * calls fail. */
struct fault_trigger {
    /* The number of the call that fails, from 1. With 0, random calls fail. */
    uint64_t nth;
    int for_good;
    /* If `nth` is 0, each call fails with a probability of per_mille / 1000. `seed`
     * makes that random choice repeatable. */
    uint64_t seed;
    unsigned per_mille;
};

/* The in-memory disk counts its own calls and injects its own failures. The
 * injector controls the disk through these hooks. */
struct injector_hooks {
    void (*arm)(
        const struct fault_spec *fault_spec, const struct fault_trigger *when);
    /* Returns the number of calls that have failed since arm(). */
    uint64_t (*failure_count)(void);
    void (*disarm)(void);
};
void injector_set_hooks(const struct injector_hooks *hooks);

void injector_arm(
    const struct fault_spec *fault_spec, const struct fault_trigger *when);
/* Stops injecting the fault. Returns the number of calls that failed since
 * injector_arm. */
uint64_t injector_disarm(void);
/* Returns how many calls of the armed fault's kind were made since injector_arm. */
uint64_t injector_call_count(void);
/* Returns the number of calls that failed since injector_arm. The fault stays
 * armed. */
uint64_t injector_failure_count(void);
/* Returns the code with which this call must fail, or 0 if it may proceed. */
int injector_check(enum fault_group group, int call);
/* injector_record starts recording which kinds of call occur, and injector_disarm
 * stops it. The tests use this record to skip faults in calls that a scenario never
 * makes. injector_has_recorded returns 1 if `fault_spec` targets a recorded kind of
 * call. It always returns 1 if hooks are set. */
void injector_record(void);
int injector_has_recorded(const struct fault_spec *fault_spec);
/* Returns the armed fault, or NULL. */
const struct fault_spec *injector_fault(void);

#endif
