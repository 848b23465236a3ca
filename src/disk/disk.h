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
    /* With this much free beyond min_free_bytes, no single commit is likely to
       fill the disk. */
    ROOM_AMPLE_BYTES = 16 * 1024 * 1024,
    /* With this much, there is no reserve and no spare file. */
    ROOM_VAST_BYTES = 512 * 1024 * 1024
};

struct room {
    struct db *db;
    const struct postbag_port *port;
    int64_t page_size;
    int is_copy_on_write, is_in_ram;
    int64_t databases;  /* that share the spare file and growth; at least 1 */
    int64_t refresh_us; /* when the figures below are too old for a put */
    int64_t min_free_bytes, max_payload;
    int64_t disk_free_bytes; /* -1: unknown, and so is `bytes` */
    int64_t disk_size_bytes;
    int64_t free_page_bytes;
    int64_t bulk_floor; /* min_free_bytes and the reserve */
    /* These five are 0 on a vast disk. */
    int64_t page_bytes;  /* all pages, also the free ones */
    int64_t ahead_bytes; /* file size minus page_bytes; may be negative */
    int64_t wal_bytes;
    int64_t spare_bytes;  /* the spare file; see spare.h */
    int64_t spare_share;  /* the part of it that shrinks as the disk fills */
    int64_t growth_bytes; /* how much page_bytes may still grow */
    int64_t put_bytes;    /* how much puts may still add */
    int64_t bytes;        /* the room, as defined in room.h */
};

/* db and port are borrowed.  Nothing needs to be freed. */
POSTBAG_CHECK int postbag__room_init(
    struct room *r, struct db *db, const struct postbag_port *port);
POSTBAG_CHECK int postbag__room_measure(struct room *r);
/* Measures, and fills in the fields about the file system. */
POSTBAG_CHECK int postbag__room_fill(
    struct room *r, struct postbag_pressure *out);
/* Is the room at most bulk_floor + extra?  Returns 0 if the room is unknown or
 * min_free_bytes is 0. */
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
    struct db *db, const struct postbag_port *port, int releases_all);

/* ---- the housekeeper's jobs ---- */

enum space_level {
    SPACE_AMPLE,
    SPACE_SHORT, /* less than ROOM_AMPLE_BYTES beyond min_free_bytes */
    SPACE_LOW,   /* a few more puts will be refused, or a write has failed */
    SPACE_FULL   /* bulk puts are refused */
};

/* The state of spare.h. */
struct spare {
    /* The database file holds the spare file's share instead.  Plain SQL relies
       on that space, and after a crash and a rollback nothing would release it
       from the spare file. */
    int has_no_share;
    /* For an operator's command: release all of the rest (see spare.h) at once,
       if it is needed. */
    int releases_all;
    int64_t release_us; /* earliest release of the next part of the rest */
    int64_t pause_us;
    int is_deleted;  /* deleted, and not needed since */
    int64_t grow_us; /* time of the retry after a failure to grow */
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
    int64_t file_bytes; /* target size of the database file; 0: default */
    int64_t wal_bytes;  /* size limit of the WAL; INT64_MAX: default */
    int64_t wal_frames; /* checkpoint by this length at the latest */
    int64_t sure_bytes; /* certain to fit into the file; -1: ample space */
    int64_t bulk_bytes; /* roughly how much bulk puts may still add */
    int must_yield;     /* nearly full: delete all expendable data */
    int is_tight;       /* a file that is too large must shrink at once */

    int64_t measured_us;
    int is_stale;         /* written since measured_us */
    int64_t low_until_us; /* end of SPACE_LOW after a failed write */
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

/* Updates the trigger that limits plain SQL, according to the last measurement.
 * Set has_changed if the database or its room has changed. */
POSTBAG_CHECK int postbag__sql_guard_step(
    struct disk_space *space, int64_t now_us, int has_changed);
/* The database was restored, perhaps with the trigger. */
void postbag__sql_guard_forget(struct disk_space *space);
/* A clean stop removes the trigger, since no relay would update it when space
 * is freed.  But if the spare file is too small for a full WAL, the trigger
 * stays and admits only as much as a checkpoint can still store. */
POSTBAG_CHECK int postbag__sql_guard_stop(struct disk_space *space);

#endif
