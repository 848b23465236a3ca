/* SPDX-License-Identifier: MIT */
/*
 * Sets the size of the spare file, which lets the database recover from a full disk
 * without the user's help.  See disk.h for an overview.
 *
 * The spare file is a placeholder.  It occupies disk space so that the WAL cannot
 * take that space, and it shrinks when the space is needed.  Preallocating the
 * database file would not be enough, because a checkpoint by another program
 * releases preallocated space.
 *
 * The spare file has two parts:
 * - The *checkpoint part*, called `share` in the code, makes room for a checkpoint.
 *   It is needed if the WAL has filled the disk while no relay ran.
 * - The *DELETE part* (postbag__room_last_spare) makes room for a DELETE.  It is
 *   needed if the application's own tables have filled the disk.
 *
 * Growing the file must not cause a put to be refused.  Bulk puts are refused
 * when the free space falls below bulk_floor (in struct room).  So the file
 * grows only if the free space stays above that value, by a margin of at least
 * 2 * SPARE_AHEAD_BYTES.
 *
 * The file shrinks in these cases:
 * - As the disk fills, the checkpoint part gets smaller.
 * - If a put finds no room, it frees the checkpoint part, except for what the next
 *   checkpoint needs.  A put never frees the DELETE part.
 * - If a checkpoint or the WAL runs out of space, or the database itself has
 *   filled the disk, even the DELETE part can be freed.  See
 *   postbag__spare_step below.
 * - If the -shm file has no room when the database is opened for writing,
 *   db/connection.c shrinks the spare file to make room.
 *
 * A relay's housekeeper calls postbag__spare_step after it has measured the disk.
 * Without a relay, only admin calls such as setup and purge adjust the file, so its
 * size can be out of date.  The file can also be too small for the checkpoint of a
 * long WAL; see postbag__spare_growth_limit.
 *
 * Tests: unit_test_disk_budget, cli_small_disk.
 */
#ifndef POSTBAG_SRC_DISK_SPARE_H
#define POSTBAG_SRC_DISK_SPARE_H

#include "disk/disk.h"

/* Space for checkpoints is reserved in the database file first, up to this many
 * bytes.  Only space beyond that is reserved in the spare file. */
#define SPARE_AHEAD_BYTES(room) (DB_AHEAD_BYTES + 2 * (room)->max_payload)

/* Resizes the spare file according to the measurement in *r.  Returns 1 if the file's
 * size has changed, 0 if not, or an error.
 *
 * Normally the file keeps at least its "DELETE part", which is the space that lets a
 * DELETE run on a full disk (postbag__room_last_spare).  The special cases are:
 * - If the database itself has filled the disk, the file shrinks in small steps.  It
 *   keeps half of the DELETE part, so that `postbag purge` can run.  But if
 *   s->releases_all is set, the whole file is freed at once.
 * - If a checkpoint or the WAL runs out of space, the whole DELETE part may be freed.
 * - The file is deleted on a copy-on-write file system, or if free space is plentiful
 *   (ROOM_VAST_BYTES).
 * - If the free space is unknown, nothing is done. */
POSTBAG_CHECK int postbag__spare_step(struct spare *s, const struct room *r,
    struct shared *shared, int64_t now_us);
/* Returns how many bytes the database may grow by.  This limit leaves enough space
 * to checkpoint a WAL of SQLite's default length.
 *
 * The result 0 means "no limit".  It is returned in two cases:
 * - The spare file is large enough for that checkpoint.
 * - There is no spare file, and such a WAL would fill the disk.  No limit could
 *   then leave space for the checkpoint. */
int64_t postbag__spare_growth_limit(const struct room *r);

#endif
