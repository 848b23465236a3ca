/* SPDX-License-Identifier: MIT */
/* See housekeeper.h. */
#include "maintenance/housekeeper.h"

#include <stdio.h>
#include <string.h>

#include "base/backoff.h"
#include "base/error.h"
#include "base/lesser.h"
#include "base/mem.h"
#include "base/moment.h"
#include "base/port_call.h"
#include "base/side_file.h"
#include "db/write_turn.h"
#include "outbox/gauge.h"

enum {
    LOCK_US = 5 * 1000 * 1000,
    RETRY_US = 1000 * 1000,
    FIRST_FULL_RETRY_US = 10 * 1000,
    /* After a job has failed, the failure is reported for this long.  That is
     * longer than any pause before a retry, so a job that keeps failing is
     * reported without a break. */
    FAILING_US = 7 * 1000 * 1000,
    /* A checkpoint is normally put off if the write lock is taken.  But if the WAL
     * has more than URGENT_WAL * checkpoint_frames frames, the checkpoint waits
     * briefly for the lock. */
    URGENT_WAL = 4
};

enum {
    /* The database file is shrunk only if its free pages add up to at least this
     * many bytes.  A smaller amount would soon be reused. */
    SHRINK_FROM_BYTES = 1024 * 1024,
    /* A backlog counts as drained when fewer than this many rows are waiting. */
    DRAINED_ROWS = 256,
    SHRINK_STEP_US = 5 * 1000,
    SHRINK_CHECK_US = 4 * 1000 * 1000
};

int postbag__housekeeper_open(struct housekeeper *h, struct db *db,
    struct shared *shared, const struct log *log, struct retention *retention)
{
    size_t size = strlen(postbag__db_path(db)) + sizeof("-housekeeper");
    int err;

    *h = (struct housekeeper){.db = db,
        .shared = shared,
        .checkpoint_frames = retention->config->checkpoint_frames,
        .lock_path = postbag__alloc(size),
        .purger = {.db = db,
            .shared = shared,
            .log = log,
            .boot = h->boot,
            .space = &h->space,
            .retention = retention},
        .inbox = {.db = db,
            .shared = shared,
            .log = log,
            .boot = h->boot,
            .retention = retention}};
    if (h->lock_path == NULL)
        return postbag__fail(&db->fault, POSTBAG_ENOMEM, "no memory");
    (void)snprintf(h->lock_path, size, "%s-housekeeper", postbag__db_path(db));
    err = postbag__boot_id(shared->port, h->boot, &db->fault);
    if (err != POSTBAG_OK)
        return err;
    postbag__purger_rewind(&h->purger);
    err = postbag__disk_space_init(&h->space, db, shared);
    if (err == POSTBAG_OK)
        err = postbag__checkpointer_open(&h->checkpointer, db, shared);
    postbag__wal_file_init(
        &h->wal, &h->checkpointer, &h->space, h->checkpoint_frames);
    return err;
}

/* Called when the relay stops, to keep disk space reserved while no relay runs.
 *
 * Without a relay, the database file can lose its preallocated space: another
 * program's checkpoint would truncate the file, and the WAL could then take the
 * space.  So this function moves that space to the spare file, <db>-reserved-space.
 * It truncates the database file, and then grows the spare file. */
static int move_share_to_spare(struct housekeeper *h)
{
    int err = postbag__turn_take(h->db, h->shared, TURN_GATE_MS, TURN_POLL_MS);

    if (err != POSTBAG_OK)
        return err;
    int copied = postbag__checkpointer_run(&h->checkpointer, 0);
    postbag__turn_release(h->db, h->shared);
    return copied == 1 ? postbag__disk_space_fill_spare(&h->space) : copied;
}

int postbag__housekeeper_shut(struct housekeeper *h)
{
    postbag__inbox_retention_end(&h->inbox);
    if (postbag__disk_space_holds_spare_share(&h->space))
        (void)move_share_to_spare(h);
    return postbag__sql_guard_stop(&h->space);
}

void postbag__housekeeper_close(struct housekeeper *h)
{
    postbag__checkpointer_close(&h->checkpointer);
    if (h->lock != NULL)
        h->shared->port->unlock_file(h->shared->port->ctx, h->lock);
    h->lock = NULL;
    postbag__free(h->lock_path);
    h->lock_path = NULL;
}

void postbag__housekeeper_note_commit(
    struct housekeeper *h, int64_t now_us, int64_t newest)
{
    postbag__purge_pace_note_commit(&h->purger.pace, now_us, newest);
}

void postbag__housekeeper_note_full(struct housekeeper *h, int64_t now_us)
{
    postbag__disk_space_note_full(&h->space, now_us);
    postbag__checkpointer_request(&h->checkpointer);
}

void postbag__housekeeper_rewind(struct housekeeper *h)
{
    postbag__sql_guard_forget(&h->space);
    postbag__purger_rewind(&h->purger);
    postbag__inbox_retention_rewind(&h->inbox);
}

/* ---- the jobs ---- */

/* Passes on `result`.  If it is 1, a file was resized, so the free space must be
 * measured again. */
static int note_resize(struct housekeeper *h, int result)
{
    if (result == 1)
        postbag__disk_space_note_write(&h->space);
    return result;
}

static int checkpoint(struct housekeeper *h)
{
    const struct disk_space *space = &h->space;
    struct checkpoint_plan plan = {
        .frames = postbag__purge_pace_checkpoint_frames(
            &h->purger.pace, h->checkpoint_frames),
        .urgent_frames = URGENT_WAL * (int64_t)h->checkpoint_frames,
        .file_bytes = space->file_bytes};

    if (space->wal_frames < plan.frames)
        plan.frames = plan.urgent_frames = space->wal_frames;
    if (space->is_tight && postbag__db_is_too_large(h->db,
                               h->checkpointer.page_size, space->file_bytes))
        /* Checkpoint now, since that truncates the oversized database file. */
        plan.frames = 0;
    int err = postbag__checkpointer_count(&h->checkpointer);
    if (err != POSTBAG_OK)
        return err;
    int has_run = postbag__checkpointer_step(&h->checkpointer, &plan);
    /* Try again at once, before the WAL takes the space. */
    while (has_run == POSTBAG_ENOSPC &&
           postbag__disk_space_lend_for_holes(&h->space))
        has_run = postbag__checkpointer_step(&h->checkpointer, &plan);
    if (has_run != 1)
        return has_run;
    postbag__purge_pace_note_checkpoint(&h->purger.pace);
    return POSTBAG_OK;
}

/* Returns 1 if the database's free pages should go back to the file system, 0 if
 * not, or an error.  The pages are kept if the disk is down to min_free_bytes,
 * because they are then the only usable space.  They are also kept while a
 * backlog drains, because shrinking would then move pages that are about to be
 * freed. */
static int should_shrink(struct housekeeper *h)
{
    const struct room *r = &h->space.room;

    if (r->disk_free_bytes <= r->min_free_bytes)
        return 0;
    return SQL_FIND(h->db,
        "SELECT 1 FROM pragma_freelist_count"
        " WHERE freelist_count > ?1 AND " ROWS_WAIT("") " < ?2",
        SQL_INT(DB_AHEAD_BYTES / r->page_size), SQL_INT(DRAINED_ROWS));
}

static int free_some_pages(struct housekeeper *h)
{
    int err = postbag__turn_begin(h->db, h->shared, DB_NORMAL, 0);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__exec(h->db, h->space.level == SPACE_AMPLE
                                   ? "PRAGMA main.incremental_vacuum(256)"
                                   : "PRAGMA main.incremental_vacuum(16)");
    return postbag__turn_end(h->db, h->shared, err);
}

/* Gives the database's free pages back to the file system after a backlog has
 * been sent.  This works only with incremental auto-vacuum.  It is skipped if
 * postbag_prepare has fixed the sizes of the files. */
static int shrink(struct housekeeper *h, int64_t now_us)
{
    int was_shrinking = h->is_shrinking;
    int64_t least = h->has_second_look ? 0 : SHRINK_FROM_BYTES;
    int result;

    if (!h->space.may_shrink || now_us < h->shrink_us)
        return 0;
    if (!was_shrinking &&
        (h->purger.purge.more || h->space.room.free_page_bytes < least))
        return 0;
    result = should_shrink(h);
    if (result < 0)
        return result;
    if (!was_shrinking)
        h->has_second_look = result && !h->has_second_look;
    h->is_shrinking = result;
    h->shrink_us =
        now_us + (h->is_shrinking ? SHRINK_STEP_US : SHRINK_CHECK_US);
    if (h->is_shrinking)
        return free_some_pages(h);
    /* The file itself shrinks only at a checkpoint, so request one. */
    if (was_shrinking) {
        postbag__checkpointer_request(&h->checkpointer);
        h->retry_us[JOB_CHECKPOINT] = now_us;
    }
    return note_resize(h, was_shrinking);
}

/* Runs one job.  is_due is set if the database or the free space has changed,
 * or if this is a retry. */
static int run_job(
    struct housekeeper *h, enum housekeeper_job job, int64_t now_us, int is_due)
{
    switch (job) {
    case JOB_MEASURE:
        return postbag__disk_space_measure(&h->space, now_us);
    case JOB_SPARE:
        return postbag__disk_space_resize_spare(&h->space, now_us);
    case JOB_CHECKPOINT:
        return is_due ? checkpoint(h) : POSTBAG_OK;
    case JOB_CUT:
        return is_due || now_us >= postbag__wal_file_deadline(&h->wal)
                   ? note_resize(h, postbag__wal_file_cut(&h->wal, now_us))
                   : POSTBAG_OK;
    case JOB_GROW:
        return is_due ? note_resize(h, postbag__wal_file_grow(&h->wal))
                      : POSTBAG_OK;
    case JOB_GUARD:
        return postbag__sql_guard_step(&h->space, now_us, is_due);
    case JOB_PURGE:
        return postbag__purger_step(&h->purger, now_us, is_due);
    case JOB_SHRINK:
        return shrink(h, now_us);
    case JOB_INBOX:
    case JOB_COUNT:
        break;
    }
    return postbag__inbox_retention_step(&h->inbox, now_us, is_due);
}

static int64_t deadline_of(const struct housekeeper *h, int job)
{
    if (h->retry_us[job] != 0)
        return h->retry_us[job];
    if (job == JOB_MEASURE)
        return postbag__disk_space_deadline(&h->space);
    if (job == JOB_CUT)
        return postbag__wal_file_deadline(&h->wal);
    if (job == JOB_PURGE)
        return h->purger.due_us;
    if (job == JOB_SHRINK && h->is_shrinking)
        return h->shrink_us;
    return job == JOB_INBOX ? postbag__inbox_retention_deadline(&h->inbox)
                            : INT64_MAX;
}

/* ---- a step ---- */

static int must_wait(int job, const struct housekeeper_news *news)
{
    if (job == JOB_INBOX)
        return news->is_damaged;
    return (job == JOB_CUT || job == JOB_PURGE || job == JOB_SHRINK) &&
           (news->is_damaged || news->needs_wal);
}

/* Sets the time of a job's retry.  After ENOSPC, the pause starts short and
 * then doubles.  The first retry comes soon for two reasons:
 * - ENOSPC often means only that the WAL was full, which the next checkpoint
 *   fixes.
 * - Puts may be refused until the job has run. */
static void plan_retry(
    struct housekeeper *h, int job, int64_t now_us, int result)
{
    int64_t *full_us = &h->full_pause_us[job];

    if (result >= 0) {
        h->retry_us[job] = *full_us = 0;
    } else if (result == POSTBAG_EBUSY) {
        h->retry_us[job] =
            now_us + postbag__lock_pause_us(now_us - h->changed_us);
    } else if (result == POSTBAG_ENOSPC) {
        *full_us = *full_us == 0 ? FIRST_FULL_RETRY_US
                                 : lesser(2 * *full_us, RETRY_US);
        h->retry_us[job] = now_us + *full_us;
    } else {
        h->retry_us[job] = now_us + RETRY_US;
    }
}

/* Runs all jobs in order.  If a job fails or has to be postponed, its next try
 * comes after a pause.  Without that pause, the engine would loop without
 * sleeping. */
static int run_jobs(struct housekeeper *h, int64_t now_us,
    const struct housekeeper_news *news, int is_due)
{
    struct worst worst = {.last = &h->db->fault};

    for (int i = 0; i < JOB_COUNT; i++) {
        int result;

        if (now_us < h->retry_us[i])
            continue;
        if (must_wait(i, news)) {
            h->retry_us[i] = now_us + RETRY_US;
            continue;
        }
        result = run_job(h, (enum housekeeper_job)i, now_us,
            is_due || (h->retry_us[i] != 0));
        /* when space is short, each new measurement makes the other jobs due */
        if (i == JOB_MEASURE && result == 1 && h->space.level != SPACE_AMPLE)
            is_due = 1;
        plan_retry(h, i, now_us, result);
        if (result != POSTBAG_EBUSY)
            postbag__worst_note(&worst, result);
    }
    return postbag__worst(&worst);
}

/* Tries to take the lock that makes this engine the housekeeper.  Returns 1 if it
 * has just got the lock, 0 if not, or an error. */
static int contend(struct housekeeper *h, int64_t now_us)
{
    int err;

    if (h->lock != NULL || now_us < h->lock_us)
        return 0;
    h->lock_us = now_us + LOCK_US;
    err = postbag__side_lock(h->shared->port, postbag__db_path(h->db),
        h->lock_path, &h->lock, &h->db->fault);
    if (err == POSTBAG_OK)
        return 1;
    return err == POSTBAG_EBUSY ? 0 : err;
}

int postbag__housekeeper_step(
    struct housekeeper *h, int64_t now_us, const struct housekeeper_news *news)
{
    int got_lock = contend(h, now_us);
    int err = got_lock < 0 ? got_lock : POSTBAG_OK;

    /* A pending retry keeps its time, so that a failing disk gets its pause. */
    if (postbag__checkpointer_notice_gap(&h->checkpointer) &&
        h->retry_us[JOB_CHECKPOINT] == 0)
        h->retry_us[JOB_CHECKPOINT] = now_us;
    if (news->has_changed)
        h->changed_us = now_us;
    if (news->has_changed || news->is_wal_written)
        postbag__disk_space_note_write(&h->space);
    /* An engine that is not the housekeeper only measures the free space. */
    if (h->lock != NULL)
        err = run_jobs(h, now_us, news, got_lock == 1 || news->has_changed);
    else if (err == POSTBAG_OK)
        err = (int)lesser(postbag__disk_space_measure(&h->space, now_us), 0);
    if (err == POSTBAG_ENOSPC)
        postbag__housekeeper_note_full(h, now_us);
    if (err != POSTBAG_OK)
        h->failing_us = now_us + FAILING_US;
    else if (now_us >= h->failing_us)
        h->failing_us = 0;
    h->shared->meter.housekeeping_failing.count = h->failing_us != 0;
    return err;
}

int64_t postbag__housekeeper_deadline(const struct housekeeper *h)
{
    int64_t at = h->failing_us != 0 ? h->failing_us : INT64_MAX;

    if (h->lock == NULL)
        return h->lock_us < at ? h->lock_us : at;
    for (int i = 0; i < JOB_COUNT; i++)
        at = lesser(at, deadline_of(h, i));
    return at;
}
