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
 * These are fields of struct room.  This is a target, not a guarantee.  The file
 * gets less if it would exceed growth_bytes or, beyond a minimum, cause puts to
 * be refused sooner.  On a copy-on-write file system nothing is preallocated.
 * Writes and other programs' checkpoints upset the division until the
 * housekeeper's next step, and a long reader keeps the WAL from being cut.
 * Other programs' files are noticed by the first step after 4 s, or within 1 s
 * at SPACE_LOW and SPACE_FULL.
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
