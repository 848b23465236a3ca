/* SPDX-License-Identifier: MIT */
/*
 * The workers that run command handlers, each with its own database connection
 * and thread.  An action, and a consumer with a `slow` function, has its own
 * worker, so that it delays only its own commands.  All other consumers share one
 * worker, which takes their commands in the order of arrival.
 *
 * Use the pool from the thread that opened it.  Any thread may wake a worker.
 */
#ifndef POSTBAG_SRC_WORKER_POOL_H
#define POSTBAG_SRC_WORKER_POOL_H

#include "inbox/inbox_config.h"

struct worker_pool;

/* c->consumers must not be empty. */
POSTBAG_CHECK int postbag__worker_pool_open(struct worker_pool **out,
    const struct inbox_config *c, struct postbag_fault *why);
/* Starts a thread for each worker.  Call postbag__worker_pool_stop later, even if
 * this fails. */
POSTBAG_CHECK int postbag__worker_pool_start(struct worker_pool *pool);
/* Stops the threads, and waits for running commands to finish.  `pool` may be NULL,
 * or a pool that was never started. */
void postbag__worker_pool_stop(struct worker_pool *pool);
/* For use without threads.  It runs each worker in turn, until one has handled a
 * command. */
POSTBAG_CHECK int postbag__worker_pool_run_one(
    struct worker_pool *pool, int *did_out);
/* Returns one wake object per worker.  Signal them when there may be work.  They
 * are valid until the pool is closed. */
struct postbag_wake *const *postbag__worker_pool_wakes(
    const struct worker_pool *pool, size_t *count_out);
/* The pool must be stopped.  Accepts NULL. */
void postbag__worker_pool_close(struct worker_pool *pool);

/* ---- a single worker, for all of c->consumers ---- */

struct worker;

POSTBAG_CHECK int postbag__worker_open(struct worker **out,
    const struct inbox_config *c, struct postbag_fault *why);
/*
 * Handles one command, if one is due.
 *
 * *did_out is set to 1 if a handler ran or a command was dead-lettered.
 * *next_us_out is set to the time, on the port's mono_us clock, by which this
 * function must be called again.
 *
 * Returns OK or an error.  After EBUSY, EIO, ENOSPC, ENOMEM or ECORRUPT, the
 * command is unchanged, and further calls do nothing until *next_us_out.
 */
POSTBAG_CHECK int postbag__worker_run_one(
    struct worker *w, int *did_out, int64_t *next_us_out);
/* The thread function: run due commands and sleep, until stopped. */
void postbag__worker_loop(void *worker);
/* Makes postbag__worker_loop return once the running handler has finished.  Any
 * thread may call this. */
void postbag__worker_stop(struct worker *w);
/* Returns the error of the last failed postbag__worker_run_one.  Only the
 * worker's thread may call this. */
const struct postbag_fault *postbag__worker_fault(const struct worker *w);
/* Do not call this while the loop runs.  Accepts NULL. */
void postbag__worker_close(struct worker *w);

#endif
