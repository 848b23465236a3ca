/* SPDX-License-Identifier: MIT */
/*
 * Keeps plain SQL and the Python and Node clients from overfilling a small disk
 * with outbox rows.  See disk.h for an overview.
 *
 * A trigger checks each insert, because a writer may fill the disk faster than the
 * relay can react.  But a trigger cannot measure the free space.  So the relay
 * measures it, and stores an *allowance* in outbox_meta: the bytes that may still
 * be inserted.  Storing a new allowance is called a renewal.
 *
 * Each inserted row uses up part of the allowance.  That part, the row's *charge*,
 * is an upper estimate of the space that the row takes.  While space is short, the
 * trigger admits a new row only if
 *
 *     its payload size + all charges since the last renewal <= allowance
 *
 * The trigger never refuses a row from postbag_put.  But the topic and payload of
 * such a row still use up allowance.
 *
 * The allowance must be accurate.  If it were too large, rows would be
 * committed to the WAL, and no checkpoint would have space to copy them into
 * the database file.  If it were too small, inserts that fit would be refused.
 *
 * So a renewal holds the write lock while it measures how many bytes are
 * certain to fit (sure_bytes in struct disk_space).  It ensures that
 *
 *     allowance <= sure_bytes - margin
 *
 * The margin is 16 KiB or four pages, whichever is more.  It leaves space for other
 * tables.  It also covers the last admitted row, whose charge is larger than the
 * payload size that the trigger checked.  Urgent rows may use 8 KiB of the margin.
 *
 * The housekeeper renews the allowance when half of it is used, or sooner.  It also
 * lowers the allowance when the room shrinks.  The allowance can be out of date in
 * two cases:
 * - The housekeeper has not yet got the write lock, or its commit has failed.
 * - The relay has crashed.  The old allowance then applies until a relay runs
 *   again, even if space is freed.
 *
 * Tests: unit_test_small_disk, unit_test_disk_space, unit_test_disk_budget.
 */
#ifndef POSTBAG_SRC_DISK_SQL_GUARD_H
#define POSTBAG_SRC_DISK_SQL_GUARD_H

#include "disk/disk.h"

#endif
