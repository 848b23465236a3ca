/* SPDX-License-Identifier: MIT */
/* Slows the purge while other connections commit.  Every page that the purge
 * empties is written to the WAL and to the database file.  On slow flash, these
 * writes delay the other connections' commits.  So the rows of a drained backlog
 * are purged in small steps, with pauses in between.  This module does no I/O. */
#ifndef POSTBAG_SRC_MAINTENANCE_PURGE_PACE_H
#define POSTBAG_SRC_MAINTENANCE_PURGE_PACE_H

#include <stdint.h>

enum { PURGE_ROWS = 256, PURGE_PACED_ROWS = 64 };

/* Initialise this struct with zeros. */
struct purge_pace {
    int has_newest;
    /* The log's highest seq at the last commit.  It is used to count the rows that
     * the next commit adds. */
    int64_t newest;
    int64_t commit_us; /* time of another connection's last commit, or 0 */
    /* How many rows may be purged without a pause.  Each new row in the log raises
     * this number by two, so that the purge keeps up with the writers. */
    int64_t credit;
    int64_t next_us; /* time of the next small step */
    int64_t frames; /* WAL frames that purges wrote since the last checkpoint */
    int has_more;   /* the last step left rows to purge */
    /* The purge is being slowed: the last step was small and left rows to purge. */
    int is_on;
    /* Set if a checkpoint is due now, because the slowed purge has written enough
     * WAL frames. */
    int wants_checkpoint;
    /* Set when a step first leaves no rows to purge, and never cleared.  The purge
     * can be slowed only after that. */
    int has_caught_up;
};

/* Reports that another connection has committed, and that the log now ends at seq
 * `newest`.  The first call only stores `newest`. */
void postbag__purge_pace_note_commit(
    struct purge_pace *p, int64_t now_us, int64_t newest);
/* Returns how many rows may be purged now.  If that is 0, wait until p->next_us. */
uint32_t postbag__purge_pace_allow(const struct purge_pace *p, int64_t now_us);

struct purge_step {
    uint32_t allowed;
    int64_t rows, frames; /* rows deleted, and frames written to the WAL */
    int has_more;
};

void postbag__purge_pace_note_step(
    struct purge_pace *p, int64_t now_us, const struct purge_step *step);

/* Returns the WAL length, in frames, at which a checkpoint is due.  That is
 * normally `frames`.  While the purge is slowed, the result may instead be
 * twice as much, to put off the checkpoint, or 0, to ask for it now. */
int64_t postbag__purge_pace_checkpoint_frames(
    const struct purge_pace *p, int64_t frames);
void postbag__purge_pace_note_checkpoint(struct purge_pace *p);

#endif
