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
 * Each inserted row is charged an upper estimate of the space that it takes.  While
 * space is short, the trigger admits a new row only if
 *
 *     its payload size + all charges since the last renewal <= allowance
 *
 * Rows from postbag_put are charged too, for their topic and payload, but the
 * trigger never refuses them.
 *
 * If the allowance were too large, the WAL would take rows that no checkpoint can
 * store.  If it were too small, inserts that fit would be refused.  So a renewal
 * holds the write lock while it measures the disk, and ensures that
 *
 *     allowance <= sure_bytes - margin       (see struct disk_space)
 *
 * The margin is 16 KiB or four pages, whichever is more.  It leaves space for the
 * last row's overhead and for other tables.  Urgent rows may use 8 KiB of it.
 *
 * The housekeeper renews the allowance when half of it is used, or sooner.  It also
 * lowers the allowance when the room shrinks.  Each change needs the write lock and
 * a commit, so the allowance can be out of date until those succeed.  If the relay
 * crashes, the trigger stays unchanged until a relay runs again, even if space is
 * freed.
 *
 * Tests: unit_test_small_disk, unit_test_disk_space, unit_test_disk_budget.
 */
#ifndef POSTBAG_SRC_DISK_SQL_GUARD_H
#define POSTBAG_SRC_DISK_SQL_GUARD_H

#include "disk/disk.h"

#endif
