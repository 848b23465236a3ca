/* SPDX-License-Identifier: MIT */
/*
 * Divides a small disk between the database file and the WAL.  This module only
 * computes the sizes.  The housekeeper's checkpoints and maintenance/wal_file.h
 * apply them.  See disk.h for an overview.
 *
 * While space is short, the database file is preallocated to a target size,
 * file_bytes in struct disk_space.  The aim is that a checkpoint can copy the
 * WAL even after the WAL has taken all free space.
 *
 * A checkpoint can use the preallocated space, a part of the spare file
 * (spare.h), and the database's free pages.  So in the fields of struct room,
 * the aim is
 *
 *     ahead_bytes + spare_share + free_page_bytes    (space for the checkpoint)
 *         >= disk_free_bytes + wal_bytes             (the largest possible WAL)
 *
 * The aim can be missed for these reasons:
 * - The WAL must keep space for the largest message.  So the database may grow by
 *   at most growth_bytes, and no more than that is preallocated.
 * - Preallocating lowers the free space, and puts are refused when the free space
 *   is low.  So if puts need the space, only a minimum is preallocated.
 * - On a copy-on-write file system, nothing is preallocated.
 * - A write, or a checkpoint by another program, has changed the file sizes.  The
 *   housekeeper's next step corrects them.
 * - A long read transaction keeps the WAL from being truncated.
 * - Another program has used up disk space since the last measurement.  An idle
 *   relay leaves at least 4 s between two measurements.  At the levels SPACE_LOW
 *   and SPACE_FULL, it measures every second.
 *
 * Tests: unit_test_small_disk, unit_test_disk_space, unit_test_disk_budget.
 */
#ifndef POSTBAG_SRC_DISK_DISK_SPACE_H
#define POSTBAG_SRC_DISK_DISK_SPACE_H

#include "disk/disk.h"

/* Measures the free space, even if that is not due.  The results are exact if the
 * caller holds the write lock. */
POSTBAG_CHECK int postbag__disk_space_measure_now(
    struct disk_space *s, int64_t now_us);

#endif
