/* SPDX-License-Identifier: MIT */
/*
 * Runs the jobs that keep the database small.  They manage the free space and the
 * WAL file, run checkpoints, and purge the log and the inbox.  Most jobs are
 * modules of their own.  This module runs them in order, on the engine's thread,
 * and retries those that fail.
 *
 * Only one engine per database is the housekeeper: the one that holds the file
 * lock on <db>-housekeeper.  A frozen process keeps that lock, so no other
 * engine can take over.  We accept this, because the alternative is a lease in
 * a table, whose renewals would write to an otherwise idle database.
 */
#ifndef POSTBAG_SRC_HOUSEKEEPER_H
#define POSTBAG_SRC_HOUSEKEEPER_H

#include "disk/disk.h"
#include "inbox/inbox_retention.h"
#include "maintenance/purger.h"
#include "maintenance/wal_file.h"

/* The jobs, in the order in which a step runs them. */
enum housekeeper_job {
    JOB_MEASURE,
    JOB_SPARE,
    JOB_CHECKPOINT,
    JOB_CUT,
    JOB_GROW,
    JOB_GUARD,
    JOB_PURGE,
    JOB_SHRINK,
    JOB_INBOX,
    JOB_COUNT
};

/* The engine's input to a step. */
struct housekeeper_news {
    int has_changed;    /* there was a commit since the last step */
    int is_wal_written; /* the WAL was written, perhaps without a commit */
    /* Set if the database is damaged.  JOB_CUT, JOB_PURGE and JOB_SHRINK then
     * wait, but the other jobs still run.  A purge would be unsafe, because a page
     * that it frees might also belong to another table. */
    int is_damaged;
    /* Set if the disk is full and a large write is about to need the space in the
     * WAL.  The purge and the shrinking of files must then wait. */
    int needs_wal;
};

struct housekeeper {
    struct db *db;
    struct shared *shared;
    uint32_t checkpoint_frames;
    uint8_t boot[16];
    char *lock_path;
    /* NULL while another engine is the housekeeper. */
    struct postbag_lock *lock;
    int64_t lock_us; /* time of the next try for the lock */
    /* The time at which the last commit was seen.  The longer ago that was, the
     * longer a job waits to retry after EBUSY. */
    int64_t changed_us;
    /* The metrics report housekeeping as failing until this time.  The value is 0
     * while they report no failure. */
    int64_t failing_us;
    /* When to retry each job; 0 if its last run succeeded. */
    int64_t retry_us[JOB_COUNT];
    /* Each job's pause before a retry after ENOSPC.  It doubles with each such
     * failure, up to a limit, and is 0 after a success. */
    int64_t full_pause_us[JOB_COUNT];

    /* Set while the database file is being shrunk, to return its free pages to the
     * file system. */
    int is_shrinking;
    /* Set from the start of a shrink until one further check.  That check takes the
     * pages of the backlog's last rows, which may be purged after the shrink. */
    int has_second_look;
    int64_t shrink_us; /* time of the next shrink step or check */

    struct disk_space space;
    struct wal_file wal;
    struct purger purger;
    struct inbox_retention inbox;
    struct checkpointer checkpointer;
};

POSTBAG_CHECK int postbag__housekeeper_open(struct housekeeper *h,
    struct db *db, struct shared *shared, const struct log *log,
    struct retention *retention);
/* Call this at a clean stop.  It prepares a small disk for the time when no relay
 * runs:
 * - Another program's checkpoint could release the space that is reserved inside
 *   the database file.  To keep that space reserved, the function moves it to the
 *   spare file (disk/spare.h).
 * - The function updates the allowance, the bytes that plain SQL may add to the
 *   outbox.
 *
 * Work that fails is left to the next housekeeper. */
POSTBAG_CHECK int postbag__housekeeper_shut(struct housekeeper *h);
void postbag__housekeeper_close(struct housekeeper *h);

/* Another connection has committed, and the log now ends at seq `newest`. */
void postbag__housekeeper_note_commit(
    struct housekeeper *h, int64_t now_us, int64_t newest);
/* A write has failed for lack of space. */
void postbag__housekeeper_note_full(struct housekeeper *h, int64_t now_us);
/* The database was restored: all jobs start again. */
void postbag__housekeeper_rewind(struct housekeeper *h);
/* Runs the jobs that are due.  If a job fails with EBUSY, it is retried later, and
 * that error is not returned. */
POSTBAG_CHECK int postbag__housekeeper_step(
    struct housekeeper *h, int64_t now_us, const struct housekeeper_news *news);
int64_t postbag__housekeeper_deadline(const struct housekeeper *h);

#endif
