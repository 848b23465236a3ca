/* SPDX-License-Identifier: MIT */
/*
 * Keeps the relay working when its database is damaged (recovery/recovery.h),
 * or is restored or edited while the relay runs (outbox/anchor.h).  Call these
 * functions on the engine's thread.
 */
#ifndef POSTBAG_SRC_REPAIR_H
#define POSTBAG_SRC_REPAIR_H

#include "engine/settings.h"
#include "engine/storage_state.h"
#include "maintenance/housekeeper.h"
#include "maintenance/witness.h"
#include "recovery/recovery.h"
#include "sender/sender.h"

/* The caller sets the fields from `ctx` to `witness`, and zeroes the rest. */
struct repair {
    const struct engine_context *ctx;
    const struct settings *settings;
    struct storage_state *storage;
    struct sender *sender;
    struct housekeeper *housekeeper;
    struct file_witness *witness;

    struct recovery recovery;
    int is_reload_logged;
    int has_gap; /* some messages that were put are missing from the lanes */
    int has_check_failed;
};

/* Discards the relay's state in memory, and competes for the lease again.  Call it,
 * with the links stopped, when the database was restored or edited while the relay
 * ran. */
POSTBAG_CHECK int postbag__repair_reload(struct repair *r, int64_t now_us);
/* Schedules a check for damage.  Call it when SQLite has reported corruption. */
void postbag__repair_schedule(struct repair *r, int64_t now_us);
/* Counts a restore in the metrics, if the engine found at its start that the
 * database had lost rows.  Only the first call has an effect.  The engine calls
 * this function in each step, and also at shutdown in case no step has run. */
void postbag__repair_count_restore(struct repair *r, int64_t now_us);
/* Checks for damage and missing rows if that is due, and rebuilds damaged
 * tables. */
POSTBAG_CHECK int postbag__repair_step(struct repair *r, int64_t now_us);
/* Returns 1 if rows are missing and the check for damage has not run yet.  Nothing
 * may be purged meanwhile, because a purge could delete the damaged page before the
 * check sees it. */
int postbag__repair_suspects_damage(const struct repair *r);
int64_t postbag__repair_deadline(const struct repair *r);
/* Loads the metric database_damage from the database.  The metric counts how often
 * damage was found since the last vacuum. */
POSTBAG_CHECK int postbag__repair_read_damage(struct repair *r);

#endif
