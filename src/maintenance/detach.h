/* SPDX-License-Identifier: MIT */
/*
 * Detaches a destination whose backlog keeps rows in the log for too long, or
 * keeps too many bytes (options detach_after_s, detach_after_bytes).  Its
 * cursors jump to ours, and outbox_lost records exactly which messages it
 * missed.
 *
 * With overflow = drop_oldest, a destination that nearly fills the outbox is
 * detached in part: it loses only its oldest bulk rows (outbox/limit_lag.h).
 *
 * A relay detaches other destinations, never its own.  It counts only the rows
 * that its own destination has settled and that still wait for the other one.
 * Rows that wait for both would stay in the log anyway.  A detach raises the
 * other destination's epoch, which makes that relay restart from the new
 * cursors.  Runs on the engine thread, while the relay holds its lease.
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
    /* The earliest time to check again whether a slow destination fills the
       outbox. */
    int64_t lag_us;
    int is_lag_due; /* such a check is due at lag_us */
    /* The detach in progress, which can take several steps.  It moves the
       cursors of destination `other` to `upto`. */
    int is_running;
    /* The detach is for drop_oldest.  It ends once the rows and bytes in `lag`
       are dropped. */
    int is_partial;
    int64_t upto[POSTBAG__LANES];
    int64_t rows, bytes; /* dropped so far */
    char other[65];
};

void postbag__detach_init(struct detach *d, struct db *db, struct lease *lease,
    const struct log *log, const struct detach_options *options);
/* Call this on acquiring the lease.  The first check of the detach options waits
 * for a grace period, since the other relays may be starting too. */
void postbag__detach_begin(struct detach *d, int64_t now_us);
/* Does the work that is due, in one short transaction. */
POSTBAG_CHECK int postbag__detach_step(struct detach *d, int64_t now_us);
int64_t postbag__detach_deadline(const struct detach *d);

#endif
