/* SPDX-License-Identifier: MIT */
/*
 * Lets the threads of a process take turns at writing to the database.
 *
 * A thread starts its turn by entering the gate, a fair lock within the process.
 * The gate is needed because SQLite's own lock is unfair.  The thread then runs
 * BEGIN IMMEDIATE, which waits for SQLite's write lock.  If a turn fails to start,
 * for example with EBUSY, the thread holds neither lock.
 *
 * Before the gate, a connection rests if that is due (rest.h).
 *
 * The parameter lock_ms limits each wait for another process during the turn.  With
 * 0, the connection's own timeout applies.
 *
 * If the engine finds the database locked, it tries again with backoff.  If another
 * connection has committed since the last try, the lock is evidently free at times.
 * The next try then polls the lock for up to TURN_POLL_MS, to get it between two
 * commits.
 *
 * These waits can slow down sending, because the engine needs a turn to reserve the
 * rows that it sends.  Reserving more rows in each turn would save some waits.  But
 * a crash would then cause more duplicates.
 */
#ifndef POSTBAG_SRC_DB_WRITE_TURN_H
#define POSTBAG_SRC_DB_WRITE_TURN_H

#include "base/shared.h"
#include "db/handle.h"

enum {
    TURN_GATE_MS = 50, /* a short wait for other threads of this process */
    /* The wait of the engine's own thread, for db->long_gate_ms.  A thread that times
     * out loses its place at the gate.  So this wait must outlast the transactions of
     * the application, the receiver and the workers together. */
    TURN_LONG_GATE_MS = 1000,
    /* A short wait for SQLite's write lock, to pass as lock_ms.  It is long enough
     * to get the lock between two commits of a busy writer. */
    TURN_POLL_MS = 20
};

/* Waits for this process's other writers, and begins a write transaction.  End it
 * with postbag__turn_end. */
POSTBAG_CHECK int postbag__turn_begin(
    struct db *db, struct shared *shared, enum db_sync sync, uint32_t lock_ms);
/* Like postbag__turn_begin for an unsynced commit, but without a rest.  Sending uses
 * it, because those commits are short and an alarm may wait for them. */
POSTBAG_CHECK int postbag__turn_begin_quick(
    struct db *db, struct shared *shared);
/* Like postbag__turn_begin, but wait_ms limits the total wait for other threads and
 * other processes. */
POSTBAG_CHECK int postbag__turn_begin_within(
    struct db *db, struct shared *shared, enum db_sync sync, uint32_t wait_ms);
/* Commits if `err` is POSTBAG_OK, and otherwise rolls back and returns `err`.  Then
 * the next thread may write. */
POSTBAG_CHECK int postbag__turn_end(
    struct db *db, struct shared *shared, int err);

/* Waits for this process's other writers, and keeps them out until
 * postbag__turn_release.  The caller begins and ends its own transactions
 * meanwhile. */
POSTBAG_CHECK int postbag__turn_take(
    struct db *db, struct shared *shared, uint32_t gate_ms, uint32_t lock_ms);
/* Rolls back any open transaction, and lets the next thread write.  It ends a
 * turn that postbag__turn_take or postbag__turn_begin has started. */
void postbag__turn_release(struct db *db, struct shared *shared);

/* Sets how long the connection waits for another process's lock.  Do not call this
 * during a turn, because postbag__turn_release would restore the old wait. */
void postbag__set_lock_wait(struct db *db, uint32_t ms);

#endif
