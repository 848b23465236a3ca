/* SPDX-License-Identifier: MIT */
/*
 * Checkpoints the WAL and purges delivered rows.
 *
 * One engine per database does this, chosen by a lock on <db>-housekeeper.  (A
 * lease in a table would need renewals, which would write to an idle database.)
 *
 * SQLite before 3.51.3 (except 3.50.7 and 3.44.6) has the WAL-reset bug: if a
 * commit restarts a fully copied WAL just as a checkpoint begins, new frames
 * are taken for copied ones and are lost.  On such versions our own checkpoints
 * hold the write lock, so no commit can interfere.  Those of other programs are
 * made harmless by the "pin", a read transaction that is always open.  If it
 * began while frames were left to copy, it keeps the WAL from restarting;
 * otherwise it keeps checkpoints from writing to the database file.  The pin is
 * moved only under the write lock.
 */
#ifndef POSTBAG_SRC_HOUSEKEEPER_H
#define POSTBAG_SRC_HOUSEKEEPER_H

#include "base/log.h"
#include "base/shared.h"
#include "db/db.h"
#include "inbox/inbox_retention.h"
#include "outbox/purge_store.h"
#include "outbox/room.h"

struct housekeeper_options {
    uint32_t checkpoint_frames, keep_s, keep_rows;
    struct inbox_retention_options inbox;
};

struct housekeeper {
    struct db *db;  /* the engine's connection: takes the write lock */
    struct db own;  /* checkpoints */
    struct db pins; /* holds a read transaction: see pin */
    struct shared *shared;
    const struct log *log;
    struct housekeeper_options options;
    uint8_t boot[16];
    char *lock_path;
    struct postbag_lock *lock;
    int is_sound;       /* this SQLite has no WAL-reset bug */
    int is_pinned;      /* own holds a read transaction */
    int64_t frames;     /* in the WAL when last looked at */
    int64_t shm_frames; /* that the -shm file has room for */
    int64_t page_size;
    int64_t wal_prepared; /* bytes, by postbag_prepare; 0: not recorded */
    int64_t cut_us;       /* measure the WAL file again; 0: at a change */
    int64_t failing_us;   /* a duty counts as failing until then; 0: none */
    int frames_left;      /* that the last checkpoint could not copy */
    int is_damaged;     /* nothing is deleted: it might free what others use */
    int is_tight;       /* the disk was full, and no checkpoint has run since */
    int is_wal_written; /* since the last look at the disk */
    int64_t look_us;    /* contend for the lock, or look at the disk again */
    int64_t changed_us; /* when the database was written last */
    int64_t checkpoint_us; /* not before, after a failure */
    int64_t purge_us;      /* purge again */
    struct stmt counts;    /* rows settled by all relays ... */
    int64_t counted;       /* ... when last looked at; -1: never */
    int64_t settled;       /* since the last purge */
    int64_t room_us;       /* look at what is free again; 0: at a change */
    int64_t copied;        /* frames at the last copy without the lock */
    struct pacing {
        int64_t commit_us;    /* another connection's last commit; 0: none */
        int64_t newest;       /* the log's highest seq then; -1: not seen yet */
        int64_t credit;       /* rows that may be purged at full speed */
        int64_t next_us;      /* the next small purge */
        int64_t frames;       /* written by purges since the last checkpoint */
        int is_on;            /* the last purge was small, and left rows */
        int wants_checkpoint; /* those frames are enough for one */
        int has_caught_up;    /* with what the last process left */
    } pacing;
    int is_purge_paused;
    struct room room;
    struct purge purge;
    struct inbox_retention inbox;
};

POSTBAG_CHECK int postbag__housekeeper_open(struct housekeeper *h,
    struct db *db, struct shared *shared, const struct log *log,
    const char *db_path, const struct housekeeper_options *options);
/* An orderly end: plain SQL that is refused for want of room is let in, since
 * nobody would see that there is some again.  After an error it waits for the
 * next one that keeps house. */
POSTBAG_CHECK int postbag__housekeeper_shut(struct housekeeper *h);
void postbag__housekeeper_close(struct housekeeper *h);

/* Is the database damaged?  Then it is left as it is, but for checkpoints. */
void postbag__housekeeper_note_damage(struct housekeeper *h, int is_damaged);
/* The purge waits while a large write needs the WAL on a full disk. */
void postbag__housekeeper_pause_purge(struct housekeeper *h, int is_paused);
/* A write of the relay's found no room for the WAL. */
void postbag__housekeeper_note_full(struct housekeeper *h);
/* Somebody wrote to the WAL, perhaps without committing. */
void postbag__housekeeper_note_wal_write(struct housekeeper *h);
/* Another connection has committed, and the log now ends at seq `newest`.  The
 * first call only tells where the log ends. */
void postbag__housekeeper_note_commit(
    struct housekeeper *h, int64_t now_us, int64_t newest);
/* The database was restored: restart both purges from the beginning. */
void postbag__housekeeper_rewind(struct housekeeper *h, int64_t now_us);
/* Do what is due.  did_change: the database was written since the last step.
 * EBUSY is no error: it tries again. */
POSTBAG_CHECK int postbag__housekeeper_step(
    struct housekeeper *h, int64_t now_us, int did_change);
int64_t postbag__housekeeper_deadline(const struct housekeeper *h);

#endif
