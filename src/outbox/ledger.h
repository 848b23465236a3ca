/* SPDX-License-Identifier: MIT */
/*
 * Makes a destination's counters agree with the rows again, after rows were
 * lost or cursors moved behind the relay's back.  Every row that was put is
 * either settled or stands above a cursor, so whatever is neither is lost: it
 * is counted as dropped and recorded in outbox_lost.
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
    int is_open_ended; /* the last range may be longer than it says */
};

/* Appends a range.  When the list is full, the last range grows. */
void postbag__gaps_add(struct gaps *g, int64_t lo, int64_t hi);

struct ledger_fix {
    const char *reason;      /* for outbox_lost */
    const struct gaps *gaps; /* where rows are missing; NULL: unknown */
    int64_t wall_ms;
    int64_t lost; /* output, incremented: messages recorded as lost */
};

/* In a write transaction of the caller.  Reads every pending row. */
POSTBAG_CHECK int postbag__ledger_fix(
    struct db *db, const char *name, struct ledger_fix *fix);
/* Call this after the end of the log was lost, so that new rows do not count as
 * overtaken (sender/retain_order.h). */
POSTBAG_CHECK int postbag__ledger_limit_overtaken(struct db *db);
/* postbag__ledger_fix for every destination. */
POSTBAG_CHECK int postbag__ledger_fix_all(
    struct db *db, struct ledger_fix *fix);

#endif
