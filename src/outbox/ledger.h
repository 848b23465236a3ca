/* SPDX-License-Identifier: MIT */
/*
 * Makes a destination's counters agree with the stored rows.  This is needed after
 * rows were lost, or after something other than the relay moved the cursors.
 *
 * Every row that was put must either be settled, or be in the log above its lane's
 * cursor.  Any other row is counted as dropped and recorded in outbox_lost.
 */
#ifndef POSTBAG_SRC_LEDGER_H
#define POSTBAG_SRC_LEDGER_H

#include "db/db.h"

enum { GAPS_MOST = 32 };

/* Ranges of seq that could not be read, in ascending order. */
struct gaps {
    struct gap {
        int64_t lo, hi;
    } list[GAPS_MOST];
    int count;
    int is_open_ended; /* the last range may extend beyond its `hi` */
};

/* Appends a range.  When the list is full, the last range grows. */
void postbag__gaps_add(struct gaps *g, int64_t lo, int64_t hi);

struct ledger_fix {
    const char *reason;      /* the reason to record in outbox_lost */
    const struct gaps *gaps; /* where rows are missing; NULL: unknown */
    int64_t wall_ms;
    /* Output: increased by the number of messages that are recorded as lost. */
    int64_t lost;
};

/* Corrects the counters of the destination `name`, and records its missing rows as
 * lost.  Call it in a write transaction.  It reads every pending row. */
POSTBAG_CHECK int postbag__ledger_fix(
    struct db *db, const char *name, struct ledger_fix *fix);
/* Call this after the newest rows of the log were lost.  It lowers each seq in
 * outbox_overtaken that lies beyond the log's new end.
 *
 * That table holds, for each topic, the seq of the newest retained message that was
 * delivered.  A row with a lower seq is sent without RETAIN.  New rows will reuse
 * the lost seqs, so without this call they would wrongly lose RETAIN. */
POSTBAG_CHECK int postbag__ledger_limit_overtaken(struct db *db);
/* Calls postbag__ledger_fix for every destination. */
POSTBAG_CHECK int postbag__ledger_fix_all(
    struct db *db, struct ledger_fix *fix);

#endif
