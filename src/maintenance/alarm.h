/* SPDX-License-Identifier: MIT */
/* Calls the application's on_pressure callback when the outbox crosses a fill
 * level.  Does nothing without a callback. */
#ifndef POSTBAG_SRC_ALARM_H
#define POSTBAG_SRC_ALARM_H

#include "outbox/gauge.h"

struct alarm {
    const struct postbag_config *config;
    struct gauge gauge;
    int level;
    int is_due;      /* the database changed since the last check */
    int64_t next_us; /* earliest time of the next check */
};

/* db and config are borrowed. */
POSTBAG_CHECK int postbag__alarm_init(
    struct alarm *a, struct db *db, const struct postbag_config *config);

/* Checks the outbox's fill level if a check is due.  Call it outside a transaction.
 * Set did_change if the database was written since the last step. */
POSTBAG_CHECK int postbag__alarm_step(
    struct alarm *a, int64_t now_us, int did_change);
int64_t postbag__alarm_deadline(const struct alarm *a);

/* Returns the new pressure level in percent (0, 50, 80, 95 or 100).  `level` is the
 * current level, and `fill` is in thousandths.  Each level begins when `fill`
 * reaches the level's percentage.  To prevent flapping, a level ends only when
 * `fill` is well below that percentage. */
int postbag__alarm_level(int level, int64_t fill);

#endif
