/* SPDX-License-Identifier: MIT */
/*
 * Lets an unattended relay recover from damage in the message tables.  Recovery
 * runs on the engine's thread, in three stages:
 * - The engine meets damage, or finds that its counters do not add up.  It then
 *   schedules a check.  The pause between checks doubles each time, up to an hour.
 * - The check reads the tables through a new connection.  This keeps a transient
 *   read error or a stale cache from being mistaken for damage.
 * - One transaction rebuilds the damaged tables (rebuild.h) and records the missing
 *   messages as lost (ledger.h).
 *
 * The damaged pages stay in the file, and auto-vacuum would fail on them.  So a
 * rebuild switches auto-vacuum off.  A rebuild also empties SQLite's freelist if
 * that list is damaged or cannot be checked.  header_mask.h makes both changes.
 */
#ifndef POSTBAG_SRC_RECOVERY_H
#define POSTBAG_SRC_RECOVERY_H

#include "base/shared.h"
#include "db/db.h"

/* The schedule of damage checks. Initialise it with zeros. */
struct recovery {
    int64_t due_us;   /* time of the next check, or 0 if none is planned */
    int64_t last_us;  /* time of the last check */
    int64_t pause_us; /* minimum pause after the last check */
    /* Set if the engine has dropped a damaged row.  The next check then records
     * that the file was damaged, even if it finds no damaged table. */
    int has_dropped;
    /* Rows are missing, so fix the counters even if no table is damaged. */
    int is_unbalanced;
};

struct recovered {
    int tables;   /* number of tables rebuilt */
    int64_t lost; /* messages recorded as lost, summed over destinations */
    /* The log's newest rows were lost, so their seqs may be used again. */
    int is_end_lost;
};

void postbag__recovery_suspect(struct recovery *r, int64_t now_us);
/* Records signs of damage in `r`, and schedules a check for damage.  Set
 * has_dropped if the engine has dropped a damaged row.  Set is_unbalanced if rows
 * are missing.
 *
 * A recorded sign stays in `r` until a check has run without an error.  If both
 * arguments are 0 and `r` holds no earlier sign, this function does nothing. */
void postbag__recovery_note(
    struct recovery *r, int has_dropped, int is_unbalanced, int64_t now_us);
/* Checks the message tables for damage and repairs them.  Call this once
 * r->due_us is reached.  `newest` is the highest seq that the caller has seen.
 * After an error nothing has changed, and another check is planned. */
POSTBAG_CHECK int postbag__recovery_run(struct recovery *r, struct db *db,
    struct shared *shared, int64_t newest, struct recovered *out);

#endif
