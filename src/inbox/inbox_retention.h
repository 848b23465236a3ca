/* SPDX-License-Identifier: MIT */
/*
 * Limits how many done and dead commands the inbox keeps, and for how long.
 * Runs on the housekeeper's thread and connection, a few rows at a time.
 *
 * Its transactions are NORMAL: if a power cut undoes one, it is repeated, and
 * until then the rows are only kept longer than necessary.
 */
#ifndef POSTBAG_SRC_INBOX_RETENTION_H
#define POSTBAG_SRC_INBOX_RETENTION_H

#include "base/log.h"
#include "base/moment.h"
#include "base/shared.h"
#include "db/db.h"

/* This many of the newest arrivals are kept, whatever their age. */
enum { INBOX_KEEP_NEWEST = 1000 };

struct inbox_retention_options {
    uint32_t keep_s, done_max_rows, dead_max_rows;
};

/* The progress of a sweep over the done rows.  Start with all zeros. */
struct inbox_sweep {
    int64_t from;        /* continue after this arrival */
    int64_t excess;      /* done rows still beyond done_max_rows */
    int64_t forgotten;   /* rows that the last batch deleted early */
    int64_t youngest_ms; /* the age of the youngest of them */
};

/* The owner sets the fields from db to options, and zeroes the rest. */
struct inbox_retention {
    struct db *db;
    struct shared *shared;
    const struct log *log;
    const uint8_t *boot;
    struct inbox_retention_options options;
    int64_t next_us; /* the earliest time for the next batch */
    int is_due;      /* the database has changed, or a limit is exceeded */
    struct inbox_sweep sweep;
    /* The number of dead commands, and the value of ENDED (inbox_retention.c),
     * when they were last counted. */
    int64_t dead, ended;
    int has_logged_forgotten;
    int64_t discarded; /* dead commands discarded and not yet logged */
    struct log_limit log_limit;
};

/* Run a batch if one is due.  did_change: the database was written since the
 * last step. */
POSTBAG_CHECK int postbag__inbox_retention_step(
    struct inbox_retention *r, int64_t now_us, int did_change);
int64_t postbag__inbox_retention_deadline(const struct inbox_retention *r);
/* Start the sweep again, as after a restore. */
void postbag__inbox_retention_rewind(struct inbox_retention *r);
/* Log what the rate limit has held back. */
void postbag__inbox_retention_end(struct inbox_retention *r);

/* ---- the two halves of a batch ----
 * Each begins a transaction only if it has work.  They return OK, EBUSY
 * (nothing changed) or another SQLite error. */

struct inbox_purge {
    struct moment now;
    int64_t keep_ms;
    int64_t done_max_rows;
    int64_t dead_max_rows;
    int64_t rows; /* the batch size */
};

/*
 * Examine the next rows, and delete those that have certainly been done for
 * longer than keep_ms (postbag__moment_age_ms).  A clock jump has no effect in
 * the boot in which a row was done.  A row done before the clock was set gets a
 * date once it is set: the current time, if the row is from an earlier boot.
 *
 * Beyond done_max_rows, the sweep restarts and deletes the oldest rows whatever
 * their age.  inbox_sum counts them as forgotten.
 *
 * more_out: 0 when the sweep has reached the end and will start again.
 */
POSTBAG_CHECK int postbag__inbox_purge(struct db *db, struct inbox_sweep *sweep,
    const struct inbox_purge *p, int64_t *deleted_out, int *more_out);

/* Discard the oldest dead commands beyond dead_max_rows.  They become done
 * rows, so that a redelivery is still a duplicate. */
POSTBAG_CHECK int postbag__inbox_cap_dead(
    struct db *db, const struct inbox_purge *p, int64_t *discarded_out);

/* ---- for inbox_yield.c ---- */

/* Discard at most `rows` of the oldest dead commands, up to arrival `upto`, in
 * the caller's transaction. */
POSTBAG_CHECK int postbag__inbox_discard_dead(
    struct db *db, const struct moment *now, int64_t upto, int64_t rows);
/* Find a large result that may be deleted to free space, among the p->rows
 * arrivals that follow `after`.  Returns 1, 0 if there is none, or an error. */
POSTBAG_CHECK int postbag__inbox_find_result(struct db *db,
    const struct inbox_purge *p, int64_t after, int64_t *arrival_out);

#endif
