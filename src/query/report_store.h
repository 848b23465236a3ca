/* SPDX-License-Identifier: MIT */
/* Reads statistics for tools and for the health message, in addition to those of
 * status_store.h.  Call these functions within one read transaction, so that the
 * numbers are consistent. */
#ifndef POSTBAG_SRC_REPORT_STORE_H
#define POSTBAG_SRC_REPORT_STORE_H

#include "base/moment.h"
#include "db/db.h"
#include "postbag/admin.h"
#include "postbag/stats.h"

/* Reads the statistics of the database file and the inbox. */
POSTBAG_CHECK int postbag__database_read(
    struct db *db, struct postbag_database *out);
/* Fills in the numbers of rows and bytes that wait in the outbox.  Also fills in
 * how much of the limits max_rows and max_bytes is used. */
POSTBAG_CHECK int postbag__waiting_read(
    struct db *db, struct postbag_database *out);
/* Fills out->wal_used_bytes.  The caller must have set out->page_bytes. */
POSTBAG_CHECK int postbag__wal_used_read(
    struct db *db, struct postbag_database *out);
/* Counts the kept replies, which wait in the inbox for room in the outbox.  Stores
 * the count in out->kept_replies, and the age of the oldest reply in
 * out->kept_reply_age_ms. */
POSTBAG_CHECK int postbag__kept_replies_read(
    struct db *db, const struct moment *now, struct postbag_database *out);
/* Fills in the age and the consumer of the oldest due command.  The caller must
 * have set out->inbox_due. */
POSTBAG_CHECK int postbag__oldest_due_read(
    struct db *db, const struct moment *now, struct postbag_database *out);

/* Splits the backlog in `status` by lane.  Scans the pending urgent rows. */
POSTBAG_CHECK int postbag__backlog_read(struct db *db, const char *dest,
    const struct postbag_status *status, struct postbag_backlog *out);
/* Reads the value for urgent_age_ms in struct postbag_backlog. */
POSTBAG_CHECK int postbag__urgent_age_read(
    struct db *db, const char *dest, const struct moment *now, int64_t *out);
/* Calls `each` with the command counts of every consumer, for
 * postbag_admin_consumers.  It scans the inbox.  claimed_ms is the age of the oldest
 * claimed command that is not running. */
POSTBAG_CHECK int postbag__consumers_read(struct db *db,
    const struct moment *now, int64_t claimed_ms,
    int (*each)(void *ctx, const struct postbag_consumer *consumer), void *ctx);

/* Counts how many of the held messages are in the states retry, behind and suspect.
 * status->held must be set. */
POSTBAG_CHECK int postbag__held_states_read(
    struct db *db, const char *dest, struct postbag_status *status);

/* Fills inbox_dead and the counts of its parts, in one pass over those rows. */
POSTBAG_CHECK int postbag__dead_commands_read(
    struct db *db, struct postbag_database *out);

#endif
