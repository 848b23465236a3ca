/* SPDX-License-Identifier: MIT */
/*
 * Sizes the spare file, a placeholder that reserves disk space so that the WAL
 * cannot take it.  Preallocating the database file is not enough, because another
 * program's checkpoint releases that space.  disk.h explains how the disk budget's
 * parts work together.
 *
 * The spare file has two parts, so that the user need not free space by hand:
 * - The *share* lets a checkpoint finish after the WAL has filled the disk while
 *   no relay ran.
 * - The *rest* (postbag__room_last_spare) lets a DELETE run after the
 *   application's own tables have filled the disk.
 *
 * The rules are:
 * - Growing the file must not cause a put to be refused.  So it grows only if,
 *   afterwards, disk_free_bytes >= bulk_floor + 2 * SPARE_AHEAD_BYTES.
 * - The share shrinks as the disk fills.  A put that is refused frees the share,
 *   except for what the next checkpoint needs.  A put never frees the rest.
 * - postbag__spare_step frees the rest only if a checkpoint or the WAL runs out of
 *   space.  If the database has filled the disk, the rest is freed in parts.  Half
 *   of it is then kept for `postbag purge`, unless releases_all is set.
 * - postbag__spare_step deletes the file on a copy-on-write file system, or if the
 *   free space is vast.  It does nothing if the free space is unknown.
 * - If the -shm file has no room when the database is opened for writing, the
 *   spare file shrinks to make room (db/connection.c).
 *
 * The housekeeper calls postbag__spare_step after it has measured the disk.
 * Without a relay, only admin calls such as setup and purge resize the file, so
 * its size can be out of date.  The file can be too small for a long WAL; see
 * postbag__spare_growth_limit.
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
/* Returns the most bytes by which the database may grow.  Within that limit, a
 * checkpoint can still finish even if the WAL has reached SQLite's default length.
 * Returns 0 if no limit is needed, or if no limit would help. */
int64_t postbag__spare_growth_limit(const struct room *r);

#endif
