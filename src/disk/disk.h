/* SPDX-License-Identifier: MIT */
/*
 * The disk budget keeps a full disk from stopping the database for good.
 *
 * A commit needs space twice: in the WAL, and at the checkpoint in the database
 * file.  If the WAL takes that space, no checkpoint succeeds, and every write
 * fails until the user frees space.  So the disk budget aims to keep
 *
 *     ahead_bytes + spare_bytes + disk_free_bytes >= 0     (see struct room)
 *
 * which means that the file can grow to hold all committed pages.  It has four
 * parts, whose headers state their invariants:
 *
 *     room.h        measures, and limits postbag_put
 *     sql_guard.h   limits other inserts into the outbox
 *     disk_space.h  keeps space from the WAL while a relay runs
 *     spare.h       keeps space from the WAL for the time when none does
 *
 * The last two are needed because nothing limits the application's own tables.
 * A relay with several databases on one disk gives each an equal part of both.
 * docs/caveats.md lists the cases that remain.
 *
 * Other folders include only this header.  They may read the measurements in
 * its structs, but write no field.  A program that only puts links only room.c.
 */
#ifndef POSTBAG_SRC_DISK_DISK_H
#define POSTBAG_SRC_DISK_DISK_H

#include "base/shared.h"
#include "db/db.h"
#include "postbag/port.h"
#include "postbag/stats.h"

/* ---- the room, on any connection ---- */

enum {
    ROOM_REFRESH_US = 10 * 1000,
    /* With this much beyond min_free_bytes, no commit is likely to matter. */
    ROOM_AMPLE_BYTES = 16 * 1024 * 1024,
    /* With this much, there is no reserve and no spare file. */
    ROOM_VAST_BYTES = 512 * 1024 * 1024
};

struct room {
    struct db *db;
    const struct postbag_port *port;
    int64_t page_size;
    int is_copy_on_write, is_in_ram;
    int64_t
        databases; /* that divide the spare file and the growth; at least 1 */
    int64_t refresh_us; /* when the figures below are too old for a put */
    int64_t min_free_bytes, max_payload;
    int64_t disk_free_bytes; /* -1: unknown, and so is `bytes` */
    int64_t disk_size_bytes;
    int64_t free_page_bytes;
    int64_t bulk_floor; /* min_free_bytes and the reserve */
    /* These five are 0 on a vast disk. */
    int64_t page_bytes;  /* all pages, also the free ones */
    int64_t ahead_bytes; /* the file beyond them; negative: it is too short */
    int64_t wal_bytes;
    int64_t spare_bytes;  /* the spare file; see spare.h */
    int64_t spare_share;  /* the part of it that shrinks as the disk fills */
    int64_t growth_bytes; /* by which the pages may still grow */
    int64_t put_bytes;    /* that puts may still add */
    int64_t bytes;        /* the room */
};

/* db and port are borrowed.  Nothing needs to be freed. */
POSTBAG_CHECK int postbag__room_init(
    struct room *r, struct db *db, const struct postbag_port *port);
POSTBAG_CHECK int postbag__room_measure(struct room *r);
/* Measures, and fills in the fields about the file system. */
POSTBAG_CHECK int postbag__room_fill(
    struct room *r, struct postbag_pressure *out);
/* Is at most bulk_floor + extra left?  Never if either is unknown. */
int postbag__room_is_below(const struct room *r, int64_t extra);
/* The room for alarms and commands, between bulk_floor and min_free_bytes. */
static inline int64_t room_reserve(const struct room *r)
{
    return r->bulk_floor - r->min_free_bytes;
}

/* EFULL if the open transaction should not put a message of this size.  With
 * ample room it measures at most every ROOM_REFRESH_US. */
POSTBAG_CHECK int postbag__room_check(
    struct room *r, int64_t now_us, int64_t bytes, int is_urgent);
/* After that refusal, frees a part of the spare file, as a relay would have.
 * Returns 1 if it did. */
int postbag__room_shrink_spare(struct room *r);

/* ---- setup and administration ---- */

/* Stores the limit in a transaction of its own, unless it is unchanged. */
POSTBAG_CHECK int postbag__room_set(struct db *db, uint32_t min_free_bytes);
/* As the port's resize_spare; 0 if it has none. */
int64_t postbag__resize_spare(
    const struct postbag_port *port, struct db *db, int64_t bytes);
/* Measures and sizes the spare file once, outside a transaction. */
POSTBAG_CHECK int postbag__spare_adjust(
    struct db *db, const struct postbag_port *port, int gives_all);

/* ---- the housekeeper's jobs ---- */

enum space_level {
    SPACE_AMPLE,
    SPACE_SHORT, /* less than ROOM_AMPLE_BYTES beyond min_free_bytes */
    SPACE_LOW,   /* a few more puts will be refused, or a write has failed */
    SPACE_FULL   /* bulk puts are refused */
};

/* The state of spare.h. */
struct spare {
    /* The database file holds the share instead.  Plain SQL relies on that space,
       and after a crash and a rollback nobody would free it here. */
    int has_no_share;
    int gives_all; /* for an operator: all of the rest at once, if it is needed */
    int64_t release_us; /* the earliest time for the next part of the rest */
    int64_t pause_us;
    int is_deleted;  /* since the file was last of use */
    int64_t grow_us; /* the next try after the file could not grow */
};

/* The state of sql_guard.h. */
enum guard_state {
    GUARD_UNKNOWN,
    GUARD_OFF,     /* no trigger */
    GUARD_METERED, /* space is short: the allowance applies */
    GUARD_URGENT,  /* SPACE_FULL: it applies, and bulk rows are refused */
    GUARD_CLOSED   /* at min_free_bytes: all rows are refused */
};

struct disk_space {
    struct db *db;
    struct shared *shared;
    int64_t prepared_wal_bytes; /* by postbag_prepare; 0: none */
    int may_shrink;             /* free pages may go back to the file system */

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
    struct spare spare;
    enum guard_state guard;
};

/* db and shared are borrowed.  Nothing needs to be freed. */
POSTBAG_CHECK int postbag__disk_space_init(
    struct disk_space *s, struct db *db, struct shared *shared);

/* A file of the database was written or has changed its size. */
void postbag__disk_space_note_write(struct disk_space *s);
/* A write has failed for lack of space. */
void postbag__disk_space_note_full(struct disk_space *s, int64_t now_us);

/* Returns 1 if it has measured, 0 if that was not due, or an error. */
POSTBAG_CHECK int postbag__disk_space_measure(
    struct disk_space *s, int64_t now_us);
int64_t postbag__disk_space_deadline(const struct disk_space *s);

/* Sizes the spare file, if the last measurement was at now_us. */
POSTBAG_CHECK int postbag__disk_space_resize_spare(
    struct disk_space *s, int64_t now_us);
/* Does the database file hold space that a clean stop should move to the spare
 * file? */
int postbag__disk_space_holds_spare_share(const struct disk_space *s);
/* Moves it there, after a checkpoint. */
POSTBAG_CHECK int postbag__disk_space_fill_spare(struct disk_space *s);

/* Updates the trigger that limits plain SQL, by the last measurement.
 * has_changed: the database or its room has. */
POSTBAG_CHECK int postbag__sql_guard_step(
    struct disk_space *space, int64_t now_us, int has_changed);
/* The database was restored, perhaps with the trigger. */
void postbag__sql_guard_forget(struct disk_space *space);
/* A clean stop removes the trigger, since nobody would see the space come back.
 * But if the spare file is too small for a full WAL, the trigger stays and admits
 * what a checkpoint can still store. */
POSTBAG_CHECK int postbag__sql_guard_stop(struct disk_space *space);

#endif
