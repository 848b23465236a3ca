/* SPDX-License-Identifier: MIT */
/*
 * Keeps the all-time counts of lost messages and commands in the database, by
 * adding this run's counts to the stored totals.  The first loss is saved at once,
 * and further losses in batches.  This code runs on the engine's thread.
 *
 * A loss raises an alarm for as long as it is recent.  So its age must be known
 * after a reboot too:
 * - If the wall clock is set when the engine starts, the age is computed from that
 *   clock.
 * - Otherwise the engine continues from the age that was last saved.  The age is
 *   saved from time to time, so after a power cut it can be up to an hour too low.
 */
#ifndef POSTBAG_SRC_LOSSES_H
#define POSTBAG_SRC_LOSSES_H

#include "engine/context.h"
#include "query/loss_store.h"

/* To initialise, set ctx and zero the other fields.  Times are seconds since
 * boot. */
struct losses {
    const struct engine_context *ctx;
    /* The totals in the database, as last read. */
    struct postbag_problem stored[LOSS_TOTALS];
    /* For each kind of loss, the part of this run's count that `stored` already
     * includes. */
    uint32_t saved[LOSS_TOTALS];
    int is_loaded, is_current;
    uint32_t read_s, save_s; /* earliest times for the next read and save */
    uint32_t pause_s; /* pause between saves; doubles while losses go on */
    /* When to save again, even without a new loss.  The database holds the age of
     * the last loss of each kind, and that age goes out of date. */
    uint32_t age_s;
};

/*
 * Reads or saves the loss totals if that is due.  Call it in each step of the
 * engine; it needs no wake-up of its own.  After an error, a later call tries
 * again.  No transaction may be open.
 *
 * Set has_changed if the database has had a commit since the last call.  Set
 * is_last at shutdown, to save at once.
 */
void postbag__losses_step(
    struct losses *l, int64_t now_us, int has_changed, int is_last);
/* Reads the metrics, with the all-time totals in place of this run's loss
 * counts. */
void postbag__losses_stats(const struct losses *l, struct postbag_stats *out);

#endif
