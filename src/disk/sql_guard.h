/* SPDX-License-Identifier: MIT */
/*
 * Keeps inserts into the outbox by plain SQL and by the Python and Node clients
 * from overfilling a small disk.  A trigger cannot ask the file system, and a
 * writer may be far faster than the relay, so the relay stores an allowance in
 * outbox_meta.  disk.h explains how the disk budget's parts work together.
 *
 * While space is short, the trigger admits a row only if
 *
 *     payload + charges since the last renewal <= allowance
 *
 * and a renewal measures under the write lock and sets
 *
 *     allowance <= sure_bytes - 16 KiB.
 *
 * A row's charge is an upper estimate of its space.
 * The margin of 16 KiB (or four pages, if that is more) is for the last row's
 * overhead and for other tables.  Rows of priority 1 to 3 may use 8 KiB of it.
 * Rows of postbag_put are charged for their topic and payload, but the trigger
 * never refuses them.  If the allowance is too large, the WAL takes rows that no
 * checkpoint can store.  If it is too small, inserts that would fit are refused.
 *
 * The housekeeper renews the allowance by the time half is used, and lowers it
 * when the room shrinks.  Any change needs the write lock and a commit, so the
 * trigger lags behind the disk until a step gets both.  After a crash it stays
 * as it is, even if space is freed, until a relay runs again.
 *
 * Tests: unit_test_small_disk, unit_test_disk_space, unit_test_disk_budget.
 */
#ifndef POSTBAG_SRC_DISK_SQL_GUARD_H
#define POSTBAG_SRC_DISK_SQL_GUARD_H

#include "disk/disk.h"

#endif
