/* SPDX-License-Identifier: MIT */
/* Keeps the all-time counts of lost messages and commands in the database, by
 * adding this run's metrics to the stored totals.  The first loss is saved at once,
 * and further losses in batches.  While a loss is recent its age is saved too, so
 * that the alarm about it also ends on a device that reboots without a clock.  This
 * code runs on the engine's thread.
 *
 * After a reboot, the age of a loss comes from the wall clock, if that is set when
 * the engine starts.  Otherwise the age is a sum of uptimes, of which a power cut
 * can lose up to an hour. */
#ifndef POSTBAG_SRC_LOSSES_H
#define POSTBAG_SRC_LOSSES_H

#include "engine/context.h"
#include "query/loss_store.h"

/* Set ctx; zeros for the rest.  Times are seconds since boot. */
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

/* Reads or saves the loss totals if that is due.  It needs no deadline, and a later
 * call retries after an error.  Set has_changed if there was a commit.  Set is_last
 * at shutdown, to save at once.  No transaction may be open. */
void postbag__losses_step(
    struct losses *l, int64_t now_us, int has_changed, int is_last);
/* Reads the metrics, with the all-time totals in place of this run's loss
 * counts. */
void postbag__losses_stats(const struct losses *l, struct postbag_stats *out);

#endif
