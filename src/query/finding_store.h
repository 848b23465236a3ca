/* SPDX-License-Identifier: MIT */
/* Figures behind POSTBAG_FINDING_MAP that both the admin calls and the health
 * message read.  Call these within one read transaction. */
#ifndef POSTBAG_SRC_FINDING_STORE_H
#define POSTBAG_SRC_FINDING_STORE_H

#include "base/moment.h"
#include "db/db.h"
#include "postbag/admin.h"

/* Fills page_bytes and the fields about free disk space. */
POSTBAG_CHECK int postbag__disk_read(struct db *db,
    const struct postbag_port *port, struct postbag_database *out);
/* Fills out->missing and out->recreated, which name Postbag's tables that were
 * dropped, and those that were recently created again. */
POSTBAG_CHECK int postbag__dropped_tables_read(
    struct db *db, const struct moment *now, struct postbag_database *out);
/* Counts the held messages that wait after a refusal by the broker, into
 * out->held_refused.  Counting stops at `most`. */
POSTBAG_CHECK int postbag__refused_read(
    struct db *db, const char *dest, int64_t most, struct postbag_status *out);

#endif
