/* SPDX-License-Identifier: MIT */
/*
 * The disk budget keeps a full disk from blocking the database permanently.
 *
 * A commit needs space twice: first in the WAL, and then in the database file,
 * when a checkpoint copies the WAL there.  If the WAL has filled the disk, the
 * database file cannot grow.  No checkpoint succeeds then, and every write
 * fails until the user frees space.
 *
 * So the disk budget tries to leave the database file enough space for all
 * committed pages.  In struct room, ahead_bytes is the file's size minus the
 * size of those pages.  It is negative if a checkpoint must still grow the
 * file.  That growth must fit into the free disk space plus the space of the
 * spare file, a placeholder that can shrink:
 *
 *     ahead_bytes + spare_bytes + disk_free_bytes >= 0
 *
 * The disk budget has four parts, whose headers state their invariants:
 *
 *     room.h        measures the free space, and limits postbag_put
 *     sql_guard.h   limits all other inserts into the outbox
 *     disk_space.h  reserves space for checkpoints while a relay runs
 *     spare.h       reserves space for checkpoints while no relay runs
 *
 * The last two parts are needed because the application's writes to its own tables
 * have no limit.  Those writes can make the WAL fill the disk.  If a relay has
 * several databases on one disk, each gets an equal part of the space for
 * checkpoints.  docs/caveats.md lists the cases that the disk budget does not
 * cover.
 *
 * Code in other folders includes only this header.  It may read the measurements in
 * the structs below, but must not change any field.  A program that only puts
 * messages needs just room.c from this folder.
 */
#ifndef POSTBAG_SRC_DISK_DISK_H
#define POSTBAG_SRC_DISK_DISK_H

#include "base/shared.h"
#include "db/db.h"
#include "postbag/port.h"
#include "postbag/stats.h"

/* ---- the room (usable free space), measured on any connection ---- */

enum {
    ROOM_REFRESH_US = 10 * 1000,
    /* With this much free beyond min_free_bytes, no single commit is likely to
       fill the disk. */
    ROOM_AMPLE_BYTES = 16 * 1024 * 1024,
    /* With this much free beyond min_free_bytes, a disk is "vast".  No space is
       then reserved for urgent messages, and there is no spare file. */
    ROOM_VAST_BYTES = 512 * 1024 * 1024
};

struct room {
    struct db *db;
    const struct postbag_port *port;
    int64_t page_size;
    int is_copy_on_write, is_in_ram;
    /* How many databases share this disk; at least 1.  Each gets an equal part of
       the space that is preallocated. */
    int64_t databases;
    /* From this time on, a put must measure the fields below again. */
    int64_t refresh_us;
    int64_t min_free_bytes, max_payload;
    int64_t disk_free_bytes; /* -1 if unknown; `bytes` is then -1 too */
    int64_t disk_size_bytes;
    int64_t free_page_bytes;
    /* Bulk puts are refused when `bytes` falls to this value.  It is
       min_free_bytes plus a reserve for urgent messages and commands. */
    int64_t bulk_floor;
    /* The next five fields are 0 on a vast disk, where they are not measured.
     * A disk is vast if at least min_free_bytes + ROOM_VAST_BYTES is free. */
    int64_t page_bytes; /* size of all pages, including the free ones */
    /* The space that is preallocated in the database file: its size minus
     * page_bytes.  It is negative if a checkpoint must still grow the file. */
    int64_t ahead_bytes;
    int64_t wal_bytes;
    int64_t spare_bytes; /* size of the placeholder file <db>-reserved-space */
    /* The part of the spare file that shrinks as the disk fills. */
    int64_t spare_share;
    int64_t growth_bytes; /* how much page_bytes may still grow */
    int64_t put_bytes;    /* how much puts may still add */
    /* The room: the free space that messages can use, on the disk and in the
       database's free pages.  room.h has the exact definition. */
    int64_t bytes;
};

/* db and port are borrowed.  Nothing needs to be freed. */
POSTBAG_CHECK int postbag__room_init(
    struct room *r, struct db *db, const struct postbag_port *port);
POSTBAG_CHECK int postbag__room_measure(struct room *r);
/* Measures the free space, and fills in the fields of *out that describe the file
 * system. */
POSTBAG_CHECK int postbag__room_fill(
    struct room *r, struct postbag_pressure *out);
/* Returns 1 if the usable free space (r->bytes) is at most r->bulk_floor + extra.
 * Always returns 0 if the free space is unknown or min_free_bytes is 0. */
int postbag__room_is_below(const struct room *r, int64_t extra);
/* Returns 1 if disk space is short, that is, if less than min_free_bytes plus
 * ROOM_AMPLE_BYTES is free. */
int postbag__room_is_short(const struct room *r);
/* Returns the reserve: the free space above min_free_bytes that bulk puts must
 * leave for urgent messages and commands. */
static inline int64_t room_reserve(const struct room *r)
{
    return r->bulk_floor - r->min_free_bytes;
}

/* Returns EFULL if the disk is too full for the open transaction to put a message
 * of this size.  While there is ample space, it measures at most every
 * ROOM_REFRESH_US. */
POSTBAG_CHECK int postbag__room_check(
    struct room *r, int64_t now_us, int64_t bytes, int is_urgent);
/* Call this after postbag__room_check has refused a put.  It frees disk space by
 * shrinking the spare file (a placeholder), as a running relay would.  Returns 1
 * if the file has shrunk. */
int postbag__room_shrink_spare(struct room *r);

/* ---- setup and administration ---- */

/* Stores min_free_bytes in the database, in a transaction of its own.  Writes
 * nothing if the value is unchanged. */
POSTBAG_CHECK int postbag__room_set(struct db *db, uint32_t min_free_bytes);
/* Resizes the spare file, a placeholder for disk space, through the port.
 * Returns the file's size, or 0 if the port has no resize_spare.  If `bytes` is
 * negative, it only reads the size. */
int64_t postbag__resize_spare(
    const struct postbag_port *port, struct db *db, int64_t bytes);
/* Measures the free space, and resizes the spare file (a placeholder for disk
 * space) to match.  Call it outside a transaction. */
POSTBAG_CHECK int postbag__spare_adjust(
    struct db *db, const struct postbag_port *port, int releases_all);

/* ---- the housekeeper's jobs ---- */

enum space_level {
    SPACE_AMPLE,
    /* The free space is less than min_free_bytes + ROOM_AMPLE_BYTES. */
    SPACE_SHORT,
    /* Only a few more bulk puts fit, or a write has recently failed. */
    SPACE_LOW,
    SPACE_FULL /* bulk puts are refused */
};

/* The state for resizing the spare file, a placeholder for disk space (spare.h). */
struct spare {
    /* Set while disk space is short.  The space for the next checkpoint is then
     * preallocated in the database file.  At other times the spare file holds that
     * space, as its "share".
     *
     * The reason is that the trigger in sql_guard.h admits rows even when no relay
     * runs, and those rows need a checkpoint.  Any program's checkpoint can use
     * space in the database file.  Space in the spare file is usable only after
     * Postbag has shrunk that file.  After a crash, that does not happen until a
     * relay starts again. */
    int has_no_share;
    /* Set when an operator starts a purge.  If the database has filled the disk,
     * the spare file is then freed all at once instead of in parts. */
    int releases_all;
    /* On a full disk, the earliest time at which the next part of the file is
       freed. */
    int64_t release_us;
    int64_t pause_us;
    /* Set once the spare file is deleted, until it is needed again. */
    int is_deleted;
    int64_t grow_us; /* when to try again to grow the file, after a failure */
};

/* The state of the trigger that limits inserts by plain SQL on a small disk.  The
 * allowance is the number of bytes that the trigger still admits. */
enum guard_state {
    GUARD_UNKNOWN,
    GUARD_OFF,     /* no trigger */
    GUARD_METERED, /* inserts may add only as many bytes as the allowance */
    GUARD_URGENT,  /* like GUARD_METERED, but all bulk rows are refused */
    GUARD_CLOSED   /* at min_free_bytes: all rows are refused */
};

struct disk_space {
    struct db *db;
    struct shared *shared;
    int64_t prepared_wal_bytes; /* WAL size set by postbag_prepare, or 0 */
    int may_shrink;             /* free pages may go back to the file system */

    /* The results of the last measurement. */
    enum space_level level;
    int64_t file_bytes; /* target size of the database file; 0: default */
    int64_t wal_bytes;  /* size limit of the WAL; INT64_MAX if space is ample */
    /* A checkpoint must run once the WAL has this many frames. */
    int64_t wal_frames;
    /* How many more bytes the database is certain to have space for, in its file or
     * by growing the file.  It is -1 if space is ample.  This limits what plain SQL
     * may insert. */
    int64_t sure_bytes;
    int64_t bulk_bytes; /* roughly how many more bytes of bulk may be put */
    /* Set if the disk is nearly full.  The purge may then delete even the rows that
     * the options keep_s and keep_rows normally keep. */
    int must_yield;
    /* Set if the disk is so full that a database file above its target size must
     * shrink at once. */
    int is_tight;

    int64_t measured_us;
    int is_stale; /* a file was written since measured_us */
    /* After a failed write, the level is at least SPACE_LOW until this time. */
    int64_t low_until_us;
    struct room room;
    struct spare spare;
    enum guard_state guard;
};

/* db and shared are borrowed.  Nothing needs to be freed. */
POSTBAG_CHECK int postbag__disk_space_init(
    struct disk_space *s, struct db *db, struct shared *shared);

/* Reports that a file of the database was written or resized, so that the free
 * space is measured again. */
void postbag__disk_space_note_write(struct disk_space *s);
/* Reports that a write has failed for lack of space.  The level is then at least
 * SPACE_LOW for a while. */
void postbag__disk_space_note_full(struct disk_space *s, int64_t now_us);

/* Measures the free space if that is due.  Returns 1 if it has measured, 0 if
 * not, or an error. */
POSTBAG_CHECK int postbag__disk_space_measure(
    struct disk_space *s, int64_t now_us);
int64_t postbag__disk_space_deadline(const struct disk_space *s);

/* Resizes the spare file, a placeholder for disk space.  Does nothing unless the
 * free space was measured at now_us. */
POSTBAG_CHECK int postbag__disk_space_resize_spare(
    struct disk_space *s, int64_t now_us);
/* Call this when a checkpoint has found no space.  If holes in the database file
 * explain that, it frees a little of the spare file and returns 1. */
int postbag__disk_space_lend_for_holes(struct disk_space *s);
/* Returns 1 if so much space is preallocated in the database file that a clean stop
 * should move this space to the spare file.
 *
 * While disk space is short, the database file holds the space for the next
 * checkpoint (see has_no_share).  But after the stop, another program's checkpoint
 * could truncate the database file and so release that space.  In the spare file, the
 * space stays set aside. */
int postbag__disk_space_holds_spare_share(const struct disk_space *s);
/* Call this after a checkpoint has truncated the database file.  It grows the spare
 * file to take up the space that was freed. */
POSTBAG_CHECK int postbag__disk_space_fill_spare(struct disk_space *s);

/* Updates the trigger that limits inserts by plain SQL, according to the last
 * measurement.  Set has_changed if the database or the free space has changed. */
POSTBAG_CHECK int postbag__sql_guard_step(
    struct disk_space *space, int64_t now_us, int has_changed);
/* Forgets which version of the trigger is installed.  Call it after a restore,
 * since the backup may contain a different version. */
void postbag__sql_guard_forget(struct disk_space *space);
/*
 * Call this at a clean stop.  It normally removes the trigger that limits inserts
 * by plain SQL.  Without a relay to update it, the trigger would go on refusing
 * inserts after space is freed.
 *
 * There is one exception.  If the spare file is too small to let a full WAL be
 * checkpointed, the trigger stays.  The trigger then admits only as many bytes as a
 * checkpoint can still store.
 */
POSTBAG_CHECK int postbag__sql_guard_stop(struct disk_space *space);

#endif
