/* SPDX-License-Identifier: MIT */
/*
 * Sizes the spare file, a placeholder that keeps disk space from the WAL.  Space
 * that is preallocated in the database file is lost at another program's
 * checkpoint, but the spare file stays.  disk.h explains how the disk budget's
 * parts work together.
 *
 * The file has two parts.  The first, its "share", lets a checkpoint finish
 * after the WAL has filled the disk while no relay ran.  The second, the "rest"
 * (postbag__room_last_spare), lets a DELETE run after the application's own
 * tables have taken the last byte.  Without them, the user would have to free
 * space by hand.  The rules are:
 *
 * - Growing the file causes no refusal.  It grows only if afterwards
 *       disk_free_bytes >= bulk_floor + 2 * SPARE_AHEAD_BYTES,
 *   and its share shrinks as the disk fills.  A refused put frees the share
 *   itself, except for what the next checkpoint needs.
 * - A put never frees the rest.  A step frees it only if a checkpoint lacks
 *   space or the WAL has almost none.  While the pages fill the disk, it does
 *   so in parts and keeps half for `postbag purge`, unless releases_all is set.
 *
 * The housekeeper takes a step after a measurement.  Without a relay, only
 * administrative calls such as setup and purge do, so the size can be stale.
 * The file can be too small for a long WAL; see postbag__spare_growth_limit.
 * A step deletes the file on a copy-on-write file system, or if the free space
 * is vast.  It does nothing if the free space is unknown.  Opening the database
 * for writing takes from the file if the -shm file has no room (db/connection.c).
 *
 * Tests: unit_test_disk_budget, cli_small_disk.
 */
#ifndef POSTBAG_SRC_DISK_SPARE_H
#define POSTBAG_SRC_DISK_SPARE_H

#include "disk/disk.h"

/* The database file gets this much preallocated space before any goes to the
 * spare file. */
#define SPARE_AHEAD_BYTES(room) (DB_AHEAD_BYTES + 2 * (room)->max_payload)

/* Resizes the spare file according to the measurement in *r.  Returns 1 if the
 * file's size has changed, 0 if not, or an error. */
POSTBAG_CHECK int postbag__spare_step(struct spare *s, const struct room *r,
    struct shared *shared, int64_t now_us);
/* Returns how many bytes the database may grow so that a checkpoint can still
 * finish when the WAL has SQLite's default length.  Returns 0 if no limit is
 * needed, or if none would help. */
int64_t postbag__spare_growth_limit(const struct room *r);

#endif
