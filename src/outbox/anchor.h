/* SPDX-License-Identifier: MIT */
/*
 * Detects that the database no longer matches what the relay keeps in memory:
 * a backup was restored, or the cursors were changed by SQL.
 *
 * The anchor remembers the stream id and the newest row.  The newest row and
 * the cursors are compared after every commit of another connection.  The
 * stream id and the lease's epoch matter only to what the relay sends or
 * writes, so after a plain put they are not read until then.  Engine thread.
 */
#ifndef POSTBAG_SRC_ANCHOR_H
#define POSTBAG_SRC_ANCHOR_H

#include "db/db.h"
#include "outbox/lane.h"

/* In order of severity. */
enum anchor_change {
    ANCHOR_SAME,
    ANCHOR_CURSORS, /* the same log, but other cursors or an older lease */
    ANCHOR_LOG,     /* sequence numbers that we have seen are used again */
    ANCHOR_STREAM   /* another stream id */
};

struct anchor {
    struct db *db;
    const char *dest;         /* borrowed */
    const struct lane *lanes; /* compared with the cursors; may be NULL */
    /* Stays set until postbag__anchor_reset. */
    enum anchor_change change;

    /* The fields below are from the last read that found no change. */
    char stream[33]; /* hex; "" before the first read */
    uint8_t newest_id[16];
    int64_t newest;  /* seq */
    int64_t settled; /* settled rows, from the cursors' counters */
    int64_t epoch;   /* -1: the destination is gone */
    int is_partial;  /* stream, settled and epoch are older than newest */
};

void postbag__anchor_init(struct anchor *a, struct db *db, const char *dest);
/* Compares the database with the anchor.  `epoch` is that of our lease.
 * Returns EFENCED while a->change is set, so that nothing stale is written. */
POSTBAG_CHECK int postbag__anchor_check_all(struct anchor *a, int64_t epoch);
/* The same after a commit of another connection.  It may set is_partial: then
 * call postbag__anchor_check_all before sending. */
POSTBAG_CHECK int postbag__anchor_check(struct anchor *a, int64_t epoch);
/* Sets the lanes that later checks compare the cursors with.  NULL turns that
 * comparison off. */
void postbag__anchor_watch(struct anchor *a, const struct lane *lanes);
/* Records that our own commit has settled `rows` more rows. */
void postbag__anchor_note_settled(struct anchor *a, int64_t rows);
/* Sets a->change, for a change that was found, or dealt with, elsewhere. */
void postbag__anchor_set_change(struct anchor *a, enum anchor_change change);
/* The next check accepts the database as it is. */
void postbag__anchor_reset(struct anchor *a);

#endif
