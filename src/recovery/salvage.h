/* SPDX-License-Identifier: MIT */
/*
 * What can be read of a damaged database becomes a new one: the
 * application's tables and ours, with the seqs and ids of what waits.  The
 * damaged one is only read.  The caller's thread.
 *
 * salvage.c reads and copies, salvage_ledger.c makes our tables fit each other
 * again, salvage_theirs.c takes over what is the application's.
 */
#ifndef POSTBAG_SRC_SALVAGE_H
#define POSTBAG_SRC_SALVAGE_H

#include "db/db.h"
#include "postbag/admin.h"

struct salvage {
    struct db *from; /* postbag__db_open_damaged */
    struct db *to;   /* new and empty */
    const struct postbag_salvage *how;
    struct postbag_salvaged *out;
    int64_t now_ms;
    /* set within: what is read to be looked at, in memory; the rows of the new
       schema that are ours */
    struct db lines;
    int64_t ours_upto;
    /* nothing of the table was lost */
    int log_is_whole, cursors_are_whole, held_is_whole, dests_are_whole;
};

/* OK; ECORRUPT: not even its schema can be read; an error of `to`; or what a
 * callback returned.  Then `to` is of no use. */
POSTBAG_CHECK int postbag__salvage(struct salvage *s);

/* In the transaction of the copying; our triggers are away.  Rows that cannot
 * be ours go, counters are counted anew. */
POSTBAG_CHECK int postbag__salvage_ledger(struct salvage *s);
/* With the triggers: outbox_lost names what of the log could not be read. */
POSTBAG_CHECK int postbag__salvage_note_lost(struct salvage *s);
/* After ours, in the same transaction. */
POSTBAG_CHECK int postbag__salvage_theirs(struct salvage *s);

/* One table, and all that is told of it; whole_out: may be NULL, becomes 0 if
 * something of it is lost.  aside: into s->lines, to be looked at: its rows are
 * not counted. */
POSTBAG_CHECK int postbag__salvage_copy(
    struct salvage *s, const char *name, int *whole_out);
POSTBAG_CHECK int postbag__salvage_aside(
    struct salvage *s, const char *name, const char *into);
POSTBAG_CHECK int postbag__salvage_leave_out(
    struct salvage *s, const char *kind, const char *name, const char *why);

#endif
