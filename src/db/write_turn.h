/* SPDX-License-Identifier: MIT */
/*
 * A write turn has three steps: enter the process's gate, wait for SQLite's
 * write lock, and run BEGIN IMMEDIATE. SQLite's lock is unfair, so the threads
 * of a process first queue at the gate.
 *
 * lock_ms is the longest wait for another process during the turn; 0 keeps the
 * connection's own timeout. After an error, such as EBUSY, neither the gate nor
 * the lock is held.
 *
 * If the engine finds the database locked, it tries again with backoff. If
 * others have committed meanwhile, it polls the lock briefly, to get it between
 * two of their commits. Reserving more rows per turn instead would cause more
 * duplicates after a crash.
 */
#ifndef POSTBAG_SRC_DB_WRITE_TURN_H
#define POSTBAG_SRC_DB_WRITE_TURN_H

#include "base/shared.h"
#include "db/handle.h"

enum {
    TURN_GATE_MS = 50, /* the engine's wait at the gate */
    /* Long enough to get the lock between two commits of a busy writer. */
    TURN_POLL_MS = 20
};

/* Begins a turn that has one transaction. */
POSTBAG_CHECK int postbag__turn_begin(
    struct db *db, struct shared *shared, enum db_sync sync, uint32_t lock_ms);
/* The same, with one time limit for the gate and the lock together. */
POSTBAG_CHECK int postbag__turn_begin_within(
    struct db *db, struct shared *shared, enum db_sync sync, uint32_t wait_ms);
/* Commits if err is POSTBAG_OK; else rolls back and returns err. */
POSTBAG_CHECK int postbag__turn_end(
    struct db *db, struct shared *shared, int err);

/* Starts a turn for several transactions, which the caller begins and ends. */
POSTBAG_CHECK int postbag__turn_take(
    struct db *db, struct shared *shared, uint32_t gate_ms, uint32_t lock_ms);
/* Ends either kind of turn, and rolls back what is open. */
void postbag__turn_release(struct db *db, struct shared *shared);

/* Sets the connection's own lock timeout.  Call it outside a turn. */
void postbag__set_lock_wait(struct db *db, uint32_t ms);

#endif
