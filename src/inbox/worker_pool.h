/* SPDX-License-Identifier: MIT */
/*
 * Runs the handlers of commands, each in one write transaction
 * with the mark that its command is done.
 *
 * run_one belongs to one thread: the one of the loop, or the one that calls
 * postbag_work.  stop and wake are for any thread.
 */
#ifndef POSTBAG_SRC_WORKER_POOL_H
#define POSTBAG_SRC_WORKER_POOL_H

#include "inbox/inbox_config.h"

struct worker;

POSTBAG_CHECK int postbag__worker_open(struct worker **out,
    const struct inbox_config *c, struct postbag_fault *why);

/*
 * Handle one command if one is due.
 * did_out       1: a handler ran
 * next_us_out   when to look again at the latest, in the port's mono_us
 * Returns OK; EBUSY, EIO, ENOSPC, ENOMEM, ECORRUPT: the command, if any, is as
 * it was, and until *next_us_out every call does nothing.
 */
POSTBAG_CHECK int postbag__worker_run_one(
    struct worker *w, int *did_out, int64_t *next_us_out);

/* The thread's function: run what is due, sleep, until told to stop. */
void postbag__worker_loop(void *worker);
/* Ends one run of the loop, after the handler that is running. */
void postbag__worker_stop(struct worker *w);
/* Rings when there may be work. */
struct postbag_wake *postbag__worker_wake(struct worker *w);
/* What the last failed run_one ran into; its thread only. */
const struct postbag_fault *postbag__worker_fault(const struct worker *w);
/* Not while the loop runs.  NULL is fine. */
void postbag__worker_close(struct worker *w);

struct worker_pool;

/* c->consumers: at least one, the slow ones last. */
POSTBAG_CHECK int postbag__worker_pool_open(struct worker_pool **out,
    const struct inbox_config *c, struct postbag_fault *why);
/* Threads for all.  After an error stop those that did start. */
POSTBAG_CHECK int postbag__worker_pool_start(struct worker_pool *pool);
/* Returns when the handlers and slow parts that are running have returned.
 * Fine without threads, and for NULL. */
void postbag__worker_pool_stop(struct worker_pool *pool);
/* Without threads: as postbag__worker_run_one, of one after the other. */
POSTBAG_CHECK int postbag__worker_pool_run_one(
    struct worker_pool *pool, int *did_out);
/* One for each worker; borrowed until close. */
struct postbag_wake *const *postbag__worker_pool_wakes(
    const struct worker_pool *pool, size_t *count_out);
/* Without threads.  NULL is fine. */
void postbag__worker_pool_close(struct worker_pool *pool);

#endif
