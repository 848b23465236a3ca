/* SPDX-License-Identifier: MIT */
/*
 * Proves that a command has never arrived, and keeps it from running later.  A wrong
 * proof is far worse than none, so every doubt gives "unknown".  No step uses a clock.
 *
 * The health message has a *position* (position.h), which names a moment in the history
 * of this database.  The server notes a position before it first sends a command, so
 * the command cannot have arrived before that moment.  The proof has five steps:
 *
 * 1. This file descends from the one that gave the position.  Three tests rule out the
 *    other files:
 *    - The stream is the position's.  A new database has another, and so has a copy
 *      that maintenance/witness.h has noticed.
 *    - The position's run is in inbox_run.  A copy from before that run lacks it.  An SQL
 *      dump loses it too, because the run's number is a rowid.
 *    - PRAGMA schema_version is as the run has stored it.  A copy by VACUUM INTO,
 *      a restore through SQLite and a rebuilt table all change that value.  The
 *      spacing in position.c makes a match with an older copy unlikely, not impossible.
 * 2. The inbox has every row since the position.  Arrival numbers are consecutive, and
 *    the newest row is never deleted, so a deleted row leaves a gap.  No later run
 *    began below the position's arrival, as it could after a lost, unsynced commit.
 * 3. The command would have its row.  A command is committed before its handler
 *    runs.  Each run had a consumer for the topic, and all of those keep the
 *    sender's id.
 * 4. No row is the command.  No consumer has its source and id, in any state.  No
 *    later row on its topic has another source, as after a loss of its properties.
 *    If the lease's epochs show a relay that recorded no run, as on a full
 *    disk, step 3 is unproven.  There must then be no later row on the topic.
 *    The same holds if another destination's relay has ever had a consumer.  Its
 *    broker may also rename topics, so its consumers have no later row of the source.
 * 5. It cannot run later.  One synced transaction makes these tests and stores the
 *    id as withdrawn.  The receiver refuses that id for every consumer.
 *
 * Nothing here can notice a disk that goes back in time within the position's run, or a
 * second board under the same name.  A withdrawal lasts as long as its row.
 */
#ifndef POSTBAG_SRC_INBOX_WITHDRAWAL_H
#define POSTBAG_SRC_INBOX_WITHDRAWAL_H

#include "db/db.h"
#include "inbox/inbox_store.h"
#include "postbag/transport.h"

enum withdrawal_verdict {
    WITHDRAWAL_DONE,
    WITHDRAWAL_STORED,   /* the command has arrived */
    WITHDRAWAL_RUNNING,  /* and its action is running */
    WITHDRAWAL_CHANGED,  /* step 1 has failed */
    WITHDRAWAL_PRUNED,   /* step 2 has failed */
    WITHDRAWAL_UNCERTAIN /* the command may have another id, or no row */
};

struct withdrawal {
    const char *dest, *source;
    const char *json; /* an object with the texts `id`, `topic` and `mark` */
    struct moment now;
};

/* Uses a transaction of its own, and writes only for WITHDRAWAL_DONE.  Returns the
 * verdict, or an error.  It is safe to repeat. */
POSTBAG_CHECK int postbag__withdraw(struct db *db, const struct withdrawal *w);

/* Returns 1 if the frame's source and id are withdrawn, 0 if not, or an error.  It
 * overwrites the name in *a.  After 1, that names the row with the reply `expired`. */
POSTBAG_CHECK int postbag__withdrawal_find(
    struct db *db, const struct postbag_frame *f, struct inbox_arrival *a);

#endif
