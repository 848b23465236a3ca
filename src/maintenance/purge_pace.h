/* SPDX-License-Identifier: MIT */
/*
 * Slows the purge while other connections commit.  Every emptied page is written
 * to the WAL and to the file, and on slow flash their commits wait for that.  So
 * a drained backlog is then purged in small, spaced steps.  This module does no
 * I/O.
 */
#ifndef POSTBAG_SRC_MAINTENANCE_PURGE_PACE_H
#define POSTBAG_SRC_MAINTENANCE_PURGE_PACE_H

#include <stdint.h>

enum { PURGE_ROWS = 256, PURGE_PACED_ROWS = 64 };

/* Zero-initialised. */
struct purge_pace {
    int has_newest;
    int64_t newest;       /* the log's highest seq at the last commit */
    int64_t commit_us;    /* another connection's last commit; 0: none */
    int64_t credit;       /* rows that may be purged at full speed */
    int64_t next_us;      /* time of the next small step */
    int64_t frames;       /* written by purges since the last checkpoint */
    int has_more;         /* the last step left rows */
    int is_on;            /* the last step was small and left rows */
    int wants_checkpoint; /* `frames` is enough for a checkpoint */
    int has_caught_up;    /* the backlog found at the start is purged */
};

/* Another connection has committed.  The first call only sets `newest`. */
void postbag__purge_pace_note_commit(
    struct purge_pace *p, int64_t now_us, int64_t newest);
/* How many rows may be purged now.  0: none before p->next_us. */
uint32_t postbag__purge_pace_allow(const struct purge_pace *p, int64_t now_us);

struct purge_step {
    uint32_t allowed;
    int64_t rows, frames; /* deleted, and written to the WAL */
    int has_more;
};

void postbag__purge_pace_note_step(
    struct purge_pace *p, int64_t now_us, const struct purge_step *step);

/* Returns the WAL length at which a checkpoint is due.  `frames` is the length
 * that applies without pacing. */
int64_t postbag__purge_pace_checkpoint_frames(
    const struct purge_pace *p, int64_t frames);
void postbag__purge_pace_note_checkpoint(struct purge_pace *p);

#endif
