/* SPDX-License-Identifier: MIT */
/*
 * Adds the loss counts in the metrics to the stored totals.  The first loss is
 * saved at once, and further losses in batches.  While a loss is recent its age
 * is saved too, so that the alarm also ends on a device that reboots without a
 * clock.  Engine thread.
 *
 * Across a reboot, the wall clock counts if it is set when the engine starts.
 * Otherwise the uptime counts, of which a power cut can forget up to an hour.
 */
#ifndef POSTBAG_SRC_LOSSES_H
#define POSTBAG_SRC_LOSSES_H

#include "engine/context.h"
#include "query/loss_store.h"

/* Set ctx; zeros for the rest.  Times are seconds since boot. */
struct losses {
    const struct engine_context *ctx;
    struct postbag_problem stored[LOSS_TOTALS]; /* as last read */
    uint32_t saved[LOSS_TOTALS]; /* how much of the metrics `stored` includes */
    int is_loaded, is_current;
    uint32_t read_s, save_s; /* earliest times for the next read and save */
    uint32_t pause_s;        /* between saves; doubles while losses go on */
    uint32_t age_s;          /* when to save the ages */
};

/* Needs no deadline, and retries after an error.  has_changed: there was a
 * commit.  is_last: save now.  No transaction may be open. */
void postbag__losses_step(
    struct losses *l, int64_t now_us, int has_changed, int is_last);
/* Reads the metrics, with the all-time totals in place of this run's loss
 * counts. */
void postbag__losses_stats(const struct losses *l, struct postbag_stats *out);

#endif
