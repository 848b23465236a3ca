/* SPDX-License-Identifier: MIT */
/*
 * Destinations that hold the log back for too long or by too much
 * (options detach_after_s, detach_after_bytes) are detached: their cursors
 * jump to ours, and outbox_lost tells exactly what they missed.
 *
 * With overflow = drop_oldest, one that nearly fills the outbox is detached in
 * part: it loses only its oldest bulk rows (outbox/limit_lag.h).
 *
 * Only what our destination has settled and the other has not is looked at:
 * what waits for us, too, is stored anyway.  So the owner of a destination
 * judges the others, never itself.  Whoever owns the other one is fenced, and
 * begins anew behind the jump.  Engine thread, while it owns the destination.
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
    int64_t lag_us; /* the earliest time to look for it again */
    int is_lag_due; /* a step came before that time */
    /* one that is under way: whom, and up to where; it takes several steps */
    int is_running;
    int is_partial; /* it ends when `lag` is made up for */
    int64_t upto[POSTBAG__LANES];
    int64_t rows, bytes; /* dropped so far */
    char other[65];
};

void postbag__detach_init(struct detach *d, struct db *db, struct lease *lease,
    const struct log *log, const struct detach_options *options);
/* Ours since now_us.  The others' relays may be starting, too. */
void postbag__detach_begin(struct detach *d, int64_t now_us);
/* Do what is due, in one short transaction. */
POSTBAG_CHECK int postbag__detach_step(struct detach *d, int64_t now_us);
int64_t postbag__detach_deadline(const struct detach *d);

#endif
