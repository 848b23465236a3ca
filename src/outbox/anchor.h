/* SPDX-License-Identifier: MIT */
/*
 * Detects that the database no longer matches what the relay keeps in memory.  That
 * happens if a backup is restored, or if SQL changes the cursors.  The state that
 * the relay remembers for this comparison is called the anchor.
 *
 * The comparison has two parts:
 * - The newest row and the cursors are compared after every commit by another
 *   database connection.
 * - The stream id and the lease's epoch matter only when the relay sends or writes.
 *   So if the commit only added messages, this part is postponed until the relay's
 *   next send or write.
 *
 * Only the engine's thread uses an anchor.
 */
#ifndef POSTBAG_SRC_ANCHOR_H
#define POSTBAG_SRC_ANCHOR_H

#include "db/db.h"
#include "outbox/lane.h"

/* How the database differs from what the relay remembers, least severe first. */
enum anchor_change {
    ANCHOR_SAME,
    /* The log is unchanged, but the cursors differ or the lease's epoch has gone
     * back. */
    ANCHOR_CURSORS,
    /* The newest rows that we saw are gone, so new rows will get the same seqs. */
    ANCHOR_LOG,
    /* The database has a different stream id. */
    ANCHOR_STREAM
};

struct anchor {
    struct db *db;
    const char *dest; /* borrowed */
    /* The lanes in RAM, whose cursors are compared with those in the database; may
     * be NULL. */
    const struct lane *lanes;
    /* The change that a check has found.  It stays set until
     * postbag__anchor_reset. */
    enum anchor_change change;

    /* The fields below are from the last read that found no change. */
    char stream[33]; /* the stream id in hex; "" before the first read */
    uint8_t newest_id[16];
    int64_t newest;  /* the seq of the newest row */
    int64_t settled; /* settled rows, from the cursors' counters */
    int64_t epoch;   /* the lease's epoch; -1 if the destination is gone */
    /* Set if the last check refreshed only the newest row, so that `stream`,
     * `settled` and `epoch` may be out of date. */
    int is_partial;
};

void postbag__anchor_init(struct anchor *a, struct db *db, const char *dest);
/* Compares the database with the state that `a` remembers, and sets a->change if
 * they differ.  `epoch` is the epoch of our lease.  Returns EFENCED while
 * a->change is set, so that the relay writes nothing stale. */
POSTBAG_CHECK int postbag__anchor_check_all(struct anchor *a, int64_t epoch);
/* A cheaper form of postbag__anchor_check_all, for use after another connection
 * has committed.  It may skip the stream id and the epoch, and then sets
 * a->is_partial.  In that case, call postbag__anchor_check_all before sending. */
POSTBAG_CHECK int postbag__anchor_check(struct anchor *a, int64_t epoch);
/* Sets the in-memory lanes.  Later checks compare their cursors with those in the
 * database.  NULL turns that comparison off. */
void postbag__anchor_watch(struct anchor *a, const struct lane *lanes);
/* Records that our own commit has settled `rows` more rows. */
void postbag__anchor_note_settled(struct anchor *a, int64_t rows);
/* Overwrites a->change.  Call it when other code has detected a change of the
 * database, or has dealt with one. */
void postbag__anchor_set_change(struct anchor *a, enum anchor_change change);
/* Forgets the remembered state, so that the next check accepts the database as it
 * is. */
void postbag__anchor_reset(struct anchor *a);

#endif
