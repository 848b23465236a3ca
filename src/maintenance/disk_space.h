/* SPDX-License-Identifier: MIT */
/*
 * Divides a small disk between the database file and the WAL.  It only computes
 * the sizes; checkpointer.h and wal_file.h apply them.
 *
 * A commit needs space twice: in the WAL, and at the checkpoint in the database
 * file.  If the WAL takes that space, no checkpoint succeeds, and every write
 * fails until the user frees space.  So the disk budget aims to keep
 *
 *     ahead_bytes + spare_bytes + disk_free_bytes >= 0     (see struct room)
 *
 * which means that the file can grow to hold all committed pages.
 * outbox/room.h measures, and limits postbag_put.  sql_guard.h limits other
 * inserts into the outbox.  Nothing limits the application's own tables, so
 * space is also kept from the WAL: by this part while a relay runs, and by
 * outbox/spare.h for the time when none does.  docs/caveats.md lists the cases
 * that remain.
 *
 * While space is short, file_bytes is chosen so that the database file can
 * absorb all that the WAL can hold:
 *
 *     ahead_bytes + spare_share + free_page_bytes
 *         >= disk_free_bytes + wal_bytes
 *
 * These too are fields of struct room.  This is a target, not a guarantee.  The
 * file gets less if it would exceed growth_bytes or, beyond a minimum, bring a
 * refusal nearer.  On a copy-on-write file system it gets no such share.
 * Writes and other programs' checkpoints upset the division until the
 * housekeeper's next step, and a long reader keeps the WAL from being cut.
 * Other programs' files are noticed by the first step after 4 s, or within 1 s
 * at SPACE_LOW and SPACE_FULL.
 *
 * Tests: unit_test_small_disk, unit_test_disk_space, unit_test_disk_budget.
 */
#ifndef POSTBAG_SRC_MAINTENANCE_DISK_SPACE_H
#define POSTBAG_SRC_MAINTENANCE_DISK_SPACE_H

#include "base/shared.h"
#include "outbox/room.h"

enum space_level {
    SPACE_AMPLE,
    SPACE_SHORT, /* see postbag__room_is_short */
    SPACE_LOW,   /* a few more puts will be refused, or a write has failed */
    SPACE_FULL   /* bulk puts are refused */
};

struct disk_space {
    struct db *db;
    struct shared *shared;
    int64_t prepared_wal_bytes; /* by postbag_prepare; 0: none */
    int may_shrink;             /* see shrinker.h */

    /* The results of the last measurement. */
    enum space_level level;
    int64_t file_bytes; /* for the database file; 0: the default */
    int64_t wal_bytes;  /* the most for the WAL file; INT64_MAX: the default */
    int64_t wal_frames; /* checkpoint by this length at the latest */
    int64_t sure_bytes; /* that the file can surely take; -1: space is ample */
    int64_t bulk_bytes; /* that bulk puts may still add, roughly */
    int must_yield;     /* room runs out: delete what may be deleted */
    int is_tight;       /* a file that is too large must shrink at once */

    int64_t measured_us;
    int is_stale;         /* something was written since */
    int64_t low_until_us; /* after a failed write */
    struct room room;
};

POSTBAG_CHECK int postbag__disk_space_open(
    struct disk_space *s, struct db *db, struct shared *shared);
void postbag__disk_space_close(struct disk_space *s);

/* A file of the database was written or has changed its size. */
void postbag__disk_space_note_write(struct disk_space *s);
/* A write has failed for lack of space. */
void postbag__disk_space_note_full(struct disk_space *s, int64_t now_us);

/* Returns 1 if it has measured, 0 if that was not due, or an error. */
POSTBAG_CHECK int postbag__disk_space_measure(
    struct disk_space *s, int64_t now_us);
/* Whether due or not.  Under the write lock, the results are exact. */
POSTBAG_CHECK int postbag__disk_space_measure_now(
    struct disk_space *s, int64_t now_us);
int64_t postbag__disk_space_deadline(const struct disk_space *s);

#endif
