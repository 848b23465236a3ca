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

/* Fills *out, at a cost that does not grow with the backlog.  To split out->held by
 * state, call postbag__held_states_read afterwards.  Returns ENOTFOUND if the
 * destination does not exist. */
POSTBAG_CHECK int postbag__status_read(struct db *db, const char *dest,
    const struct moment *now, struct postbag_status *out);

#endif
