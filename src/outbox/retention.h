/* SPDX-License-Identifier: MIT */
/*
 * Decides how long delivered messages and finished commands are kept.
 *
 * Any relay of a database may be the one that purges.  So each lease owner stores the
 * options that its user has set in the table outbox_retention, and every relay acts
 * on the largest value.  A default applies only if no destination sets the option.
 *
 * A relay normally replaces its destination's row, so that deleting a line from the
 * configuration file has its effect.  But a relay that only substitutes for the
 * service inherits the options that it does not set.
 *
 * The row is outdated if the last relay was of a release up to 0.8.0.  That is harmless
 * if the value keeps too much.  A value below the default counts only if the row has
 * the last relay's epoch.  Other rows have no epoch, so a start does not rewrite them.
 */
#ifndef POSTBAG_SRC_OUTBOX_RETENTION_H
#define POSTBAG_SRC_OUTBOX_RETENTION_H

#include "outbox/lease.h"

enum retention_option {
    KEEP_S,
    KEEP_ROWS,
    KEEP_SESSION_S, /* session_expiry_s, if it raises the default of the next */
    KEEP_INBOX_S,
    KEEP_DONE_ROWS,
    KEEP_DEAD_ROWS,
    KEEP_OPTIONS
};

/* The owner sets the first three fields, and zeroes the rest. */
struct retention {
    const struct postbag_config *config;
    struct lease *lease;
    int has_no_file; /* set for `postbag relay DB --uri URI` */

    int inherits_receipts;     /* set by the sender */
    int64_t own[KEEP_OPTIONS]; /* of this destination; 0 means not set */
    int64_t all[KEEP_OPTIONS]; /* in force for the database */
    int is_saved;              /* since the lease was acquired */
    int64_t retry_us;
};

static inline int keeps_messages(const int64_t values[KEEP_OPTIONS])
{
    return values[KEEP_S] != 0 || values[KEEP_ROWS] != 0;
}

/* Updates r->own and r->all.  Call it before deleting anything, because another relay
 * may have started. */
POSTBAG_CHECK int postbag__retention_read(struct retention *r);
/* Call this after acquiring the lease. */
POSTBAG_CHECK int postbag__retention_begin(struct retention *r);
/* Stores the lease owner's options if they have changed.  Returns OK, EBUSY or
 * EFENCED.  Any other failure is logged and retried, and does not stop the sending. */
POSTBAG_CHECK int postbag__retention_step(struct retention *r, int64_t now_us);
/* Call this after raising the epoch to `epoch` without a new owner, so that the
 * destination's row does not look outdated. */
POSTBAG_CHECK int postbag__retention_skip_epoch(
    struct db *db, const char *dest, int64_t epoch);
/* Deletes a destination's options, in the caller's transaction. */
POSTBAG_CHECK int postbag__retention_forget(struct db *db, const char *dest);

#endif
