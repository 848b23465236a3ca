/* SPDX-License-Identifier: MIT */
/*
 * Divides a small disk between the database file and the WAL.  It only computes
 * the sizes; the housekeeper's checkpoints and maintenance/wal_file.h apply them.
 * disk.h explains how the disk budget's parts work together.
 *
 * While space is short, the database file is preallocated to file_bytes.  That
 * size is chosen so that a checkpoint can copy all that the WAL can hold:
 *
 *     ahead_bytes + spare_share + free_page_bytes
 *         >= disk_free_bytes + wal_bytes
 *
 * These are fields of struct room.  The inequality does not always hold:
 * - The file is never preallocated beyond growth_bytes.
 * - Apart from a minimum, no space is preallocated if puts would then be refused
 *   sooner.
 * - On a copy-on-write file system nothing is preallocated.
 * - Writes and other programs' checkpoints change the sizes, until the
 *   housekeeper's next step corrects them.
 * - A long read transaction keeps the WAL from being truncated.
 * - Space that other programs use up is noticed late: at the first step after 4 s,
 *   or within 1 s at the levels SPACE_LOW and SPACE_FULL.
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
