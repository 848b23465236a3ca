/* SPDX-License-Identifier: MIT */
/* Numbers that cost a walk: by lane, and by consumer. */
#ifndef POSTBAG_SRC_STATS_STORE_H
#define POSTBAG_SRC_STATS_STORE_H

#include "base/moment.h"
#include "db/db.h"
#include "postbag/stats.h"

/* In the transaction in which the destination's status was read. */
POSTBAG_CHECK int postbag__backlog_read(struct db *db, const char *dest,
    const struct postbag_status *status, struct postbag_backlog *out);

/* As postbag_admin_consumers. */
POSTBAG_CHECK int postbag__consumers_read(struct db *db,
    const struct moment *now,
    int (*each)(void *ctx, const struct postbag_consumer *consumer), void *ctx);
/* urgent_age_ms of struct postbag_backlog. */
POSTBAG_CHECK int postbag__urgent_age_read(
    struct db *db, const char *dest, const struct moment *now, int64_t *out);

#endif
