/* SPDX-License-Identifier: MIT */
/* See purge_pace.h. */
#include "maintenance/purge_pace.h"

enum {
    /* The purge returns to full speed this long after the last commit. */
    QUIET_US = 2 * 1000 * 1000,
    STEP_US = 500 * 1000,
    CHECKPOINT_FRAMES = 50,
    LONG_WAL_FRAMES = 500
};

/* A slowed purge must still keep up with any writer.  So each newly put row
 * adds two to p->credit, the number of rows that may be purged without a pause.
 *
 * During an outage, rows are put but none can be purged, so the credit would
 * pile up.  It is therefore capped while there is nothing to purge. */
void postbag__purge_pace_note_commit(
    struct purge_pace *p, int64_t now_us, int64_t newest)
{
    if (p->has_newest)
        p->commit_us = now_us;
    if (p->has_newest && newest > p->newest) {
        if (!p->has_more && p->credit > PURGE_ROWS)
            p->credit = PURGE_ROWS;
        p->credit += 2 * (int64_t)(uint32_t)(newest - p->newest);
    }
    p->has_newest = 1;
    p->newest = newest;
    /* Ask for the checkpoint now, right after a commit.  At this moment it is least
     * likely to delay the next commit. */
    p->wants_checkpoint = p->is_on && p->frames >= CHECKPOINT_FRAMES;
}

uint32_t postbag__purge_pace_allow(const struct purge_pace *p, int64_t now_us)
{
    if (p->commit_us == 0 || now_us - p->commit_us >= QUIET_US ||
        !p->has_caught_up || p->credit >= PURGE_ROWS)
        return PURGE_ROWS;
    return now_us < p->next_us && p->credit < PURGE_PACED_ROWS
               ? 0
               : PURGE_PACED_ROWS;
}

void postbag__purge_pace_note_step(
    struct purge_pace *p, int64_t now_us, const struct purge_step *step)
{
    int is_small = step->allowed == PURGE_PACED_ROWS;

    p->credit = p->credit > step->rows ? p->credit - step->rows : 0;
    p->frames += step->frames;
    p->has_more = step->has_more;
    p->is_on = is_small && step->has_more;
    p->has_caught_up |= !step->has_more;
    if (is_small)
        p->next_us = now_us + STEP_US;
}

/* Returns the WAL length at which a checkpoint is due.  Normally that is the
 * argument `frames`.
 *
 * While other connections commit, the purge is slowed so as not to delay them
 * (p->is_on).  A checkpoint delays them too, and it takes longer the more distinct
 * pages the WAL holds.  Most of those pages come from the purge, because other
 * writers mostly rewrite the same few pages.  So during a slowed purge, the purge's
 * own writes decide when a checkpoint is due. */
int64_t postbag__purge_pace_checkpoint_frames(
    const struct purge_pace *p, int64_t frames)
{
    /* Once the slowed purge has written CHECKPOINT_FRAMES frames, the next commit
     * by another connection sets p->wants_checkpoint.  Returning 0 then makes the
     * checkpoint due at once, however short the WAL is. */
    if (p->wants_checkpoint)
        return 0;
    /* While the purge is slowed, put off the checkpoint by doubling the usual
     * threshold, `frames`.  A threshold of LONG_WAL_FRAMES or more is high enough
     * already. */
    return p->is_on && frames < LONG_WAL_FRAMES ? 2 * frames : frames;
}

void postbag__purge_pace_note_checkpoint(struct purge_pace *p)
{
    p->frames = 0;
    p->wants_checkpoint = 0;
}
