/* SPDX-License-Identifier: MIT */
/*
 * Reads the status of a destination.  Call it within one read transaction, so
 * that the numbers are consistent.
 */
#ifndef POSTBAG_SRC_STATUS_STORE_H
#define POSTBAG_SRC_STATUS_STORE_H

#include "base/moment.h"
#include "db/db.h"
#include "postbag/admin.h"
#include "postbag/stats.h"

/* The cost does not grow with the backlog.  It leaves the split of `held` to
 * postbag__held_states_read.  ENOTFOUND: no such destination. */
POSTBAG_CHECK int postbag__status_read(struct db *db, const char *dest,
    const struct moment *now, struct postbag_status *out);

#endif
