/* SPDX-License-Identifier: MIT */
/*
 * With overflow = drop_oldest, finds a destination whose backlog fills the outbox.
 *
 * The triggers that enforce the limits drop only rows that no destination has
 * sent.  If one destination is online and another is offline, the outbox fills
 * with rows that the online one has sent.  The triggers cannot drop those, so puts
 * would fail.  So shortly before the limit is reached, the online destination's
 * relay drops part of the offline one's backlog (maintenance/detach.h).
 */
#ifndef POSTBAG_SRC_OUTBOX_LIMIT_LAG_H
#define POSTBAG_SRC_OUTBOX_LIMIT_LAG_H

#include "db/db.h"

struct limit_lag {
    /* Set if a destination's lag can fill the outbox: there is a size limit,
     * overflow is drop_oldest, and another destination exists. */
    int can_occur;
    char dest[65];
    /* At least this many rows and bytes must be dropped from the backlog of
     * `dest`. */
    int64_t rows, bytes;
};

/* Looks for a slow destination that has bulk rows to drop.  It must meet both of
 * these conditions, measured either in rows or in bytes:
 * - Its backlog is at least 7/8 of the limit for bulk messages.
 * - It lags behind the destination `ours` by at least half of that limit.
 * Returns 1 and fills in *out if there is one, 0 if not, or an error. */
POSTBAG_CHECK int postbag__limit_find_lag(
    struct db *db, const char *ours, struct limit_lag *out);

#endif
