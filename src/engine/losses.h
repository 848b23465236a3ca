/* SPDX-License-Identifier: MIT */
/* Keeps the all-time counts of lost messages and commands in the database, by
 * adding this run's metrics to the stored totals.  The first loss is saved at
 * once, and further losses in batches.  This code runs on the engine's thread.
 *
 * An alarm is reported while a loss is recent, so the age of the loss must
 * survive a reboot.  If the wall clock is set when the engine starts, it gives
 * that age.  For a device without a clock, the age is also saved from time to
 * time, and the next boot counts on from it.  A power cut can make that age up to
 * an hour too low. */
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
    uint32_t age_s;   /* when to save the age of recent losses again */
};

/* Reads or saves the loss totals if that is due.  The engine need not schedule a
 * wake-up for this.  After an error, a later call tries again.  Set has_changed
 * if the database has had a commit.  Set is_last at shutdown, to save at once.
 * No transaction may be open. */
void postbag__losses_step(
    struct losses *l, int64_t now_us, int has_changed, int is_last);
/* Reads the metrics, with the all-time totals in place of this run's loss
 * counts. */
void postbag__losses_stats(const struct losses *l, struct postbag_stats *out);

#endif
