/* SPDX-License-Identifier: MIT */
/*
 * Keeps the relay going when the database is restored or edited under it
 * (outbox/anchor.h) or is damaged (recovery/recovery.h).  Engine thread.
 */
#ifndef POSTBAG_SRC_REPAIR_H
#define POSTBAG_SRC_REPAIR_H

#include "engine/settings.h"
#include "engine/storage_state.h"
#include "maintenance/housekeeper.h"
#include "maintenance/witness.h"
#include "recovery/recovery.h"
#include "sender/sender.h"

/* Set the first group and zero the rest. */
struct repair {
    const struct engine_context *ctx;
    const struct settings *settings;
    struct storage_state *storage;
    struct sender *sender;
    struct housekeeper *housekeeper;
    struct file_witness *witness;

    struct recovery recovery;
    int is_reload_logged;
    int has_gap; /* the lanes have found fewer rows than were put */
    int has_check_failed;
};

/* The anchor has found a change and the links are stopped: discard what is in
 * memory and compete for the lease again. */
POSTBAG_CHECK int postbag__repair_reload(struct repair *r, int64_t now_us);
/* Corruption was seen: schedule a check. */
void postbag__repair_schedule(struct repair *r, int64_t now_us);
/* Counts a restore that was found at opening, once.  Each step does that, but an
 * engine can stop before its first step. */
void postbag__repair_count_restore(struct repair *r, int64_t now_us);
/* Check for damage and missing rows if that is due, and rebuild. */
POSTBAG_CHECK int postbag__repair_step(struct repair *r, int64_t now_us);
/* Rows are missing and the check is still to come.  A purge would delete the
 * damaged page before the check sees it. */
int postbag__repair_suspects_damage(const struct repair *r);
int64_t postbag__repair_deadline(const struct repair *r);
/* Update the problem state database_damage from the database. */
POSTBAG_CHECK int postbag__repair_read_damage(struct repair *r);

#endif
