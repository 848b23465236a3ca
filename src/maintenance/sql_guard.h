/* SPDX-License-Identifier: MIT */
/*
 * Keeps plain SQL from overfilling a small disk.  postbag_put asks the file
 * system, but a trigger cannot, and a writer may be far faster than the relay.
 *
 * So while space is short, a trigger admits only as much as the database file
 * can take without growing.  The relay renews this allowance, which is kept in
 * outbox_meta.  In the reserve, the trigger admits only urgent rows, and at
 * min_free_bytes none.
 */
#ifndef POSTBAG_SRC_MAINTENANCE_SQL_GUARD_H
#define POSTBAG_SRC_MAINTENANCE_SQL_GUARD_H

#include "maintenance/disk_space.h"

enum guard_state {
    GUARD_UNKNOWN,
    GUARD_OFF,
    GUARD_METERED,
    GUARD_URGENT,
    GUARD_CLOSED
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
