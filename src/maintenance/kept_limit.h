/* SPDX-License-Identifier: MIT */
/*
 * Limits the disk space of the delivered rows that keep_s or keep_rows keeps.
 *
 * They must leave a third of the disk for the application and its updates.  They
 * must also leave room for a full backlog in advance, because a resend makes them
 * unconfirmed, and they cannot be deleted then.  But they may always have a tenth of
 * the disk.
 */
#ifndef POSTBAG_SRC_MAINTENANCE_KEPT_LIMIT_H
#define POSTBAG_SRC_MAINTENANCE_KEPT_LIMIT_H

#include "disk/disk.h"

/* The result of the last sample of the log's rows.  Start with all zeros. */
struct kept_sample {
    int64_t middle;   /* the seq in the middle of the log at that time */
    int64_t overhead; /* a row's file space beyond its topic and payload */
};

/* Estimates how many kept rows must go.  That is 0 if the free space is unknown. */
POSTBAG_CHECK int postbag__kept_excess(const struct disk_space *space,
    struct kept_sample *sample, int64_t *rows_out);

#endif
