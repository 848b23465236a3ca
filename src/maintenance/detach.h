/* SPDX-License-Identifier: MIT */
/*
 * Detaches a slow destination, so that its backlog does not keep rows in the log.
 * The options detach_after_s and detach_after_bytes say how old and how large that
 * backlog may get.  A detach moves the slow destination's cursors forward to this
 * relay's cursors, and records the skipped messages in outbox_lost.
 *
 * With overflow = drop_oldest, a destination that nearly fills the outbox is
 * detached in part: it loses only its oldest bulk rows (outbox/limit_lag.h).
 *
 * A relay detaches other destinations, never its own.  When it measures another
 * destination's backlog, it counts only the rows that its own destination has
 * already settled.  The other rows wait for both destinations, so a detach
 * would not free them.
 *
 * A detach fences the other destination's relay (outbox/fence.h).  That relay
 * saves its progress in the lanes that were not moved, and restarts from the new
 * cursors.
 *
 * This code runs on the engine thread, while the relay holds its lease.
 */
#ifndef POSTBAG_SRC_DETACH_H
#define POSTBAG_SRC_DETACH_H

#include "outbox/detach_store.h"
#include "outbox/lease.h"
#include "outbox/limit_lag.h"
#include "outbox/outbox_store.h"

struct detach {
    struct db *db;
    struct lease *lease;
    const struct log *log;
    struct detach_options options;
    int are_options_stored;
    int64_t next_us;
    struct limit_lag lag;
    /* These two fields schedule the check for a slow destination whose backlog
     * fills the outbox.
     * - lag_us is the time of the next check.
     * - lag_changes is the count of puts and commits at the last check.  If
     *   lag.can_occur is set, the check also runs as soon as that count changes. */
    int64_t lag_us, lag_changes;
    int is_lag_due; /* set if the relay must wake up for that check */
    /* Set while a detach is in progress, which can take several steps.  The detach
     * moves the cursors of the destination `other` to the seqs in `upto`. */
    int is_running;
    /* Set during a partial detach, which makes room in the outbox if the option
     * `overflow` is drop_oldest.  A partial detach ends once the cursor has skipped
     * both lag.rows rows and lag.bytes bytes. */
    int is_partial;
    int64_t upto[POSTBAG__LANES];
    int64_t rows, bytes; /* dropped so far */
    char other[65];
};

void postbag__detach_init(struct detach *d, struct db *db, struct lease *lease,
    const struct log *log, const struct detach_options *options);
/* Call this on acquiring the lease.  The limits detach_after_s and
 * detach_after_bytes are first checked after a grace period, since the other relays
 * may be starting too. */
void postbag__detach_begin(struct detach *d, int64_t now_us);
/* Does the work that is due, in one short transaction. */
POSTBAG_CHECK int postbag__detach_step(struct detach *d, int64_t now_us);
int64_t postbag__detach_deadline(const struct detach *d);

#endif
