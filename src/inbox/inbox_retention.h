/* SPDX-License-Identifier: MIT */
/*
 * Limits how many done and dead commands the inbox keeps, and for how long.  This
 * module works on a few rows at a time, on the housekeeper's thread and connection
 * (maintenance/housekeeper.h).
 *
 * Its commits are not synced.  If a power cut undoes a commit, the work is repeated
 * later.  The only effect is that some rows stay longer than necessary.
 */
#ifndef POSTBAG_SRC_INBOX_RETENTION_H
#define POSTBAG_SRC_INBOX_RETENTION_H

#include "base/log.h"
#include "base/moment.h"
#include "base/shared.h"
#include "db/db.h"
#include "outbox/retention.h"

/* The newest INBOX_KEEP_NEWEST commands are kept, however old they are. */
enum { INBOX_KEEP_NEWEST = 1000 };

/* The progress of a sweep over the done rows.  Start with all zeros. */
struct inbox_sweep {
    int64_t from; /* continue after this arrival */
    /* The number of done rows that must still be deleted to meet
     * done_max_rows. */
    int64_t excess;
    /* The number of rows that the last batch deleted only to meet done_max_rows,
     * before keep_s had passed. */
    int64_t forgotten;
    int64_t youngest_ms; /* the age of the youngest of those rows */
};

/* The caller sets the first five fields (`db` to `retention`), and zeroes the
 * rest. */
struct inbox_retention {
    struct db *db;
    struct shared *shared;
    const struct log *log;
    const uint8_t *boot;
    struct retention *retention;
    int64_t next_us; /* the earliest time for the next batch */
    /* Set if a batch is needed, because the database has changed or a limit is
     * exceeded. */
    int is_due;
    struct inbox_sweep sweep;
    /* Counting the dead commands is slow.  So the last results are kept here, which
     * lets most batches skip the count; see ENDED in inbox_retention.c.
     * - `dead` is the number of dead commands.
     * - `ended` is the number of dead commands plus the number of deleted ones. */
    int64_t dead, ended;
    int has_logged_forgotten;
    int64_t discarded; /* dead commands discarded and not yet logged */
    struct log_limit log_limit;
};

/* Runs a batch if one is due.  Set did_change if the database was written since the
 * last step. */
POSTBAG_CHECK int postbag__inbox_retention_step(
    struct inbox_retention *r, int64_t now_us, int did_change);
int64_t postbag__inbox_retention_deadline(const struct inbox_retention *r);
/* Restarts the search for old commands at the oldest row.  Call it after a
 * restore. */
void postbag__inbox_retention_rewind(struct inbox_retention *r);
/* Call this at shutdown.  The warning about discarded dead commands has a rate
 * limit, so one may still be outstanding.  This function logs it at once. */
void postbag__inbox_retention_end(struct inbox_retention *r);

/* ---- the two halves of a batch ----
 * A batch runs postbag__inbox_purge and postbag__inbox_cap_dead.  Each function
 * begins a transaction only if it has work.  Each returns OK, EBUSY (nothing was
 * changed) or another SQLite error. */

struct inbox_purge {
    struct moment now;
    int64_t keep_ms;
    int64_t done_max_rows;
    int64_t dead_max_rows;
    int64_t rows; /* the batch size */
};

/*
 * Examines the next batch of rows, and deletes the done commands whose age is
 * certainly above p->keep_ms.
 *
 * The age is the time since the command was done.  Within one boot, it is measured
 * with the time since boot, so a jump of the wall clock does not change it.
 *
 * A command that was done while the wall clock was unset has a wrong timestamp.
 * This function corrects the timestamp when the clock is valid.  If the device has
 * rebooted meanwhile, the true time is unknown, so the current time is stored.
 *
 * If there are more than p->done_max_rows done commands, the oldest are deleted
 * even if they are younger than p->keep_ms.  The column inbox_sum.forgotten counts
 * these early deletions.
 *
 * *more_out is 0 if the sweep has reached the end.  The next call then starts again
 * at the oldest row.
 */
POSTBAG_CHECK int postbag__inbox_purge(struct db *db, struct inbox_sweep *sweep,
    const struct inbox_purge *p, int64_t *deleted_out, int *more_out);

/* Discards the oldest dead commands beyond dead_max_rows.  Their rows stay with
 * the state done, so that a redelivery is still recognized as a duplicate. */
POSTBAG_CHECK int postbag__inbox_cap_dead(
    struct db *db, const struct inbox_purge *p, int64_t *discarded_out);

/* ---- for inbox_yield.c ---- */

/* Discard at most `rows` of the oldest dead commands, up to arrival `upto`, in
 * the caller's transaction. */
POSTBAG_CHECK int postbag__inbox_discard_dead(
    struct db *db, const struct moment *now, int64_t upto, int64_t rows);
/* Finds a done command whose large result may be deleted to free space.  It
 * searches the arrival numbers from after + 1 to after + p->rows.  Returns 1 if it
 * finds one, 0 if not, or an error. */
POSTBAG_CHECK int postbag__inbox_find_result(struct db *db,
    const struct inbox_purge *p, int64_t after, int64_t *arrival_out);

#endif
