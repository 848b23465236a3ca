/* SPDX-License-Identifier: MIT */
/* Queries for the numbers that are compared with the thresholds in
 * POSTBAG_FINDING_MAP.  Both the admin API and the health message use these
 * queries.  Call them within one read transaction. */
#ifndef POSTBAG_SRC_FINDING_STORE_H
#define POSTBAG_SRC_FINDING_STORE_H

#include "base/moment.h"
#include "db/db.h"
#include "postbag/admin.h"

/* Fills page_bytes and the fields about free disk space. */
POSTBAG_CHECK int postbag__disk_read(struct db *db,
    const struct postbag_port *port, struct postbag_database *out);
/* Lists Postbag's tables that were dropped.  out->missing names those that are
 * still missing, and out->recreated those that were recently created again. */
POSTBAG_CHECK int postbag__dropped_tables_read(
    struct db *db, const struct moment *now, struct postbag_database *out);
/* Sets out->held_refused to the number of held messages that wait because the
 * broker refused them.  Counting stops at `most`. */
POSTBAG_CHECK int postbag__refused_read(
    struct db *db, const char *dest, int64_t most, struct postbag_status *out);
/* Writes to `out` the most frequent topic in a sample of the refused messages that
 * are held, made printable.  It is "" if there is none, or after an error. */
void postbag__refused_topic_read(
    struct db *db, const char *dest, char *out, size_t size);

#endif
