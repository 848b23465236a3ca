/* SPDX-License-Identifier: MIT */
/*
 * Divides a small disk between the database file and the WAL.  This module only
 * computes the sizes.  The housekeeper's checkpoints and maintenance/wal_file.h
 * apply them.  See disk.h for an overview.
 *
 * While space is short, the database file is preallocated to the size file_bytes.
 * The aim is that a checkpoint can copy the WAL even after the WAL has taken all
 * free space.  In the fields of struct room, that is
 *
 *     ahead_bytes + spare_share + free_page_bytes    (space for the checkpoint)
 *         >= disk_free_bytes + wal_bytes             (the largest possible WAL)
 *
 * The aim can be missed for these reasons:
 * - The preallocation is limited to growth_bytes.
 * - Preallocating lowers the free space.  If that would get puts refused sooner,
 *   only a minimum is preallocated.
 * - On a copy-on-write file system, nothing is preallocated.
 * - A write, or a checkpoint by another program, has changed the file sizes.  The
 *   housekeeper's next step corrects them.
 * - A long read transaction keeps the WAL from being truncated.
 * - Another program has used up disk space since the last measurement.  An idle
 *   relay measures only at its first step after 4 s, or every second at the levels
 *   SPACE_LOW and SPACE_FULL.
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
