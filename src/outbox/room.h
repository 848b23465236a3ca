/* SPDX-License-Identifier: MIT */
/*
 * Measures the room, and decides whether postbag_put may store a message.
 * maintenance/disk_space.h explains how the disk budget's parts work together.
 *
 * The room (`bytes`) is at most the file system's free space plus the
 * database's free pages.  A copy-on-write file system needs new space to reuse
 * a page, so there the room is at most the free space.  A put needs
 *
 *     bytes > min_free_bytes + reserve     for priority 0 (bulk)
 *     bytes > min_free_bytes               for priority 1 to 3
 *
 * where 0 <= reserve <= 1 MiB.  On a nearly full disk, the message must also
 * fit into both the WAL and the database file, and within put_bytes.  That
 * bound leaves the relay space to copy the largest message to outbox_held and
 * to write it to the WAL, or a fixed fraction of a disk too small for that; it
 * does not apply on a copy-on-write system.  Without these rules, a bulk
 * backlog would shut out alarms, and a full outbox could not drain, because
 * recording a delivery is a write too.
 *
 * The room is compared before the put, so the last put may cross its limit.
 * Other writers can take the room at any time.  Nothing is refused if the free
 * space is unknown, and a min_free_bytes of 0 turns both inequalities off.  A
 * kept reply that moves to an empty outbox only has to fit (see is_draining in
 * writer.h).
 *
 * Tests: unit_test_room, unit_test_small_disk, unit_test_disk_budget.
 */
#ifndef POSTBAG_SRC_ROOM_H
#define POSTBAG_SRC_ROOM_H

#include "db/db.h"
#include "postbag/port.h"
#include "postbag/stats.h"

enum {
    ROOM_REFRESH_US = 10 * 1000,
    /* With this much beyond min_free_bytes, no commit is likely to matter. */
    ROOM_AMPLE_BYTES = 16 * 1024 * 1024,
    /* With this much, there is no reserve, and the spare file is ignored. */
    ROOM_VAST_BYTES = 512 * 1024 * 1024
};

/* Stores the limit in a transaction of its own, unless it is unchanged. */
POSTBAG_CHECK int postbag__room_set(struct db *db, uint32_t min_free_bytes);

struct room {
    struct db *db;
    const struct postbag_port *port;
    struct stmt limits, free_pages;
    int64_t page_size;
    int is_copy_on_write, is_in_ram;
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
    int64_t spare_bytes;  /* the spare file; see outbox/spare.h */
    int64_t spare_share;  /* the part of it that shrinks as the disk fills */
    int64_t growth_bytes; /* by which the pages may still grow */
    int64_t put_bytes;    /* that puts may still add */
    int64_t bytes;        /* the room */
};

/* db and port are borrowed until close. */
POSTBAG_CHECK int postbag__room_open(
    struct room *r, struct db *db, const struct postbag_port *port);
void postbag__room_close(struct room *r);

POSTBAG_CHECK int postbag__room_measure(struct room *r);
/* Is at most bulk_floor + extra left?  Never if either is unknown. */
int postbag__room_is_below(const struct room *r, int64_t extra);
/* The room for alarms and commands, between bulk_floor and min_free_bytes. */
static inline int64_t room_reserve(const struct room *r)
{
    return r->bulk_floor - r->min_free_bytes;
}
/* The part of the spare file that messages never get. */
int64_t postbag__room_last_spare(const struct room *r);
/* As the port's resize_spare; 0 if it has none. */
int64_t postbag__resize_spare(
    const struct postbag_port *port, struct db *db, int64_t bytes);
/* Is less than ROOM_AMPLE_BYTES of the disk free, beyond min_free_bytes? */
int postbag__room_is_short(const struct room *r);

/* EFULL if the open transaction should not put a message of this size.  With
 * ample room it measures at most every ROOM_REFRESH_US. */
POSTBAG_CHECK int postbag__room_check(
    struct room *r, int64_t now_us, int64_t bytes, int is_urgent);
/* After that refusal, frees a part of the spare file, as a relay would have.
 * Returns 1 if it did. */
int postbag__room_shrink_spare(struct room *r);
/* Measures, and fills in the fields about the file system. */
POSTBAG_CHECK int postbag__room_fill(
    struct room *r, struct postbag_pressure *out);

#endif
