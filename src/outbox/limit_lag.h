/* SPDX-License-Identifier: MIT */
/*
 * With overflow = drop_oldest, finds a destination whose lag fills the outbox.
 *
 * The triggers drop only rows that no destination has sent.  So an offline
 * destination would stop the puts, and with them the online one.  The online
 * one's relay prevents that, shortly before the limit (maintenance/detach.h).
 */
#ifndef POSTBAG_SRC_OUTBOX_LIMIT_LAG_H
#define POSTBAG_SRC_OUTBOX_LIMIT_LAG_H

#include "db/db.h"

struct limit_lag {
    int can_occur; /* there are limits, drop_oldest and another destination */
    char dest[65];
    int64_t rows, bytes; /* the minimum to drop for that destination */
};

/* Returns 1 if a destination lags behind `ours` by seven eighths of a limit for
 * bulk and has bulk rows to drop, 0 if none does, or an error. */
POSTBAG_CHECK int postbag__limit_find_lag(
    struct db *db, const char *ours, struct limit_lag *out);

#endif
