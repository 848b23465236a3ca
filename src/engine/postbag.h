/* SPDX-License-Identifier: MIT */
/* Defines struct postbag, the engine's handle, which is opaque in the public
 * API. */
#ifndef POSTBAG_SRC_POSTBAG_H
#define POSTBAG_SRC_POSTBAG_H

#include <stdatomic.h>

#include "base/burst.h"
#include "engine/engine.h"
#include "query/drain_store.h"

struct postbag {
    struct consumers consumers;
    const char *db_path; /* absolute; borrowed from the engine */
    /* The dropped and dead messages as of postbag_open, or as of the last check by
     * postbag_drain.  postbag_drain reports only newer losses. */
    struct loss_summary losses;
    struct postbag_thread *thread;
    /* An event that is never signalled.  Waiting on it is a way to sleep
     * briefly. */
    struct postbag_wake *nap;
    struct burst burst;
    int is_prepared; /* the inbox is open; no consumer can be added */
    int is_running;
    int is_accept_ms_set; /* the application has set inbox_accept_ms */
    /* Set if nothing was in flight or unsaved when the engine last stopped. */
    int is_drained;
    /* While the engine thread waits, this is the time at which its next step is
     * due.  While the thread runs a step, this is the time at which the running
     * step began.  postbag_late_s returns how long ago this time was. */
    atomic_uint due_s;
    /* Whether the engine held the lease after its last step.  postbag_is_owner
     * reads it from other threads. */
    atomic_int is_owner;
    atomic_int stop;
    int64_t stop_us;        /* a stop waits for PUBACKs until this time */
    int64_t values_stop_us; /* when a stop gives up on the live values */
    struct postbag_config config;
    struct engine engine;
};

/* Returns the state that an engine shares with writers, or NULL if `p` is NULL.
 * This function is inline, so that a program that only puts messages does not
 * link the engine. */
static inline struct shared *postbag__engine_shared(struct postbag *p)
{
    return p == NULL ? NULL : &p->engine.shared;
}

/* Returns 1 and logs an error if the caller is a forked child.  A child must not
 * use the handle, because the threads, sockets and locks belong to the parent. */
int postbag__refuse_fork(const struct postbag *p);

#endif
