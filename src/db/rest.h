/* SPDX-License-Identifier: MIT */
/*
 * Keeps Postbag's loops of commits from locking other programs out.
 *
 * On a slow card, such a loop frees the write lock only for microseconds.  SQLite's
 * own busy handler soon tries only every 100 ms, and misses those gaps.  So there is
 * one rule: a connection that has spent much of one second on slow transactions
 * begins none at the start of the next second.  That rest is longer than 100 ms.
 *
 * The seconds are those since boot, so the loops of all threads and processes rest
 * together.  Otherwise one loop would fill the gap that another has left.  A fast
 * disk has no slow transactions, and so no rests.
 *
 * A relay or consumer that has waited for the lock commits as soon as it is free, even
 * in a rest.  On a poor card, two relays that both mark one message after another as dead
 * can therefore hold up the application's commit for 7 s.
 */
#ifndef POSTBAG_SRC_DB_REST_H
#define POSTBAG_SRC_DB_REST_H

#include "db/handle.h"

/* Call these when the connection has taken the write lock, and when its transaction
 * has ended.  A connection without a port is not timed, and never rests. */
void postbag__rest_note_lock(struct db *db);
void postbag__rest_note_unlock(struct db *db);

/* Call this before a write transaction, while other threads can still write.  If a
 * rest is under way, it sleeps until the rest ends.  With db->rest.must_not_sleep,
 * it returns EBUSY instead. */
POSTBAG_CHECK int postbag__rest(struct db *db);
/* Ends a rest early, for a write that must not wait. */
void postbag__rest_cancel(struct db *db);

#endif
