/* SPDX-License-Identifier: MIT */
/*
 * Keeps inserts into the outbox by plain SQL and by the Python and Node clients
 * from overfilling a small disk.  A trigger cannot ask the file system, and a
 * writer may be far faster than the relay, so the relay stores an allowance in
 * outbox_meta.  disk_space.h explains how the disk budget's parts work
 * together.
 *
 * While space is short, the trigger admits a row only if
 *
 *     payload + charges since the last renewal <= allowance
 *
 * and a renewal measures under the write lock and sets
 *
 *     allowance <= sure_bytes - 16 KiB.
 *
 * A row's charge is an upper estimate of its space, for pages of up to 4 KiB.
 * The 16 KiB cover the last row's overhead and other tables; rows of priority 1
 * to 3 may use half.  Rows of postbag_put are charged for topic and payload,
 * but never refused.  Too large an allowance lets the WAL take rows that no
 * checkpoint can store.  Too small a one refuses inserts that would fit.
 *
 * The housekeeper renews the allowance by the time half is used, and lowers it
 * when the room shrinks.  Any change needs the write lock and a commit, so the
 * trigger lags behind the disk until a step gets both.  After a crash it stays
 * as it is, even if space is freed, until a relay runs again.
 *
 * Tests: unit_test_small_disk, unit_test_disk_space, unit_test_disk_budget.
 */
#ifndef POSTBAG_SRC_MAINTENANCE_SQL_GUARD_H
#define POSTBAG_SRC_MAINTENANCE_SQL_GUARD_H

#include "maintenance/disk_space.h"

enum guard_state {
    GUARD_UNKNOWN,
    GUARD_OFF,     /* no trigger */
    GUARD_METERED, /* space is short: the allowance applies */
    GUARD_URGENT,  /* SPACE_FULL: it applies, and bulk rows are refused */
    GUARD_CLOSED   /* at min_free_bytes: all rows are refused */
};

struct sql_guard {
    struct disk_space *space;
    struct stmt left; /* of the allowance; prepared at its first use */
    enum guard_state state;
};

void postbag__sql_guard_init(struct sql_guard *g, struct disk_space *space);
void postbag__sql_guard_close(struct sql_guard *g);

/* Follows the last measurement.  has_changed: the database or its room has. */
POSTBAG_CHECK int postbag__sql_guard_step(
    struct sql_guard *g, int64_t now_us, int has_changed);
/* The database was restored, perhaps with the trigger. */
void postbag__sql_guard_forget(struct sql_guard *g);
/* A clean stop removes the trigger, since nobody would see the space come back.
 * But if the spare file is too small for a full WAL, the trigger stays and admits
 * what a checkpoint can still store. */
POSTBAG_CHECK int postbag__sql_guard_stop(struct sql_guard *g);

#endif
