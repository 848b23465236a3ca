/* SPDX-License-Identifier: MIT */
/*
 * Measures the *room*, the space that is left for messages, and decides whether
 * postbag_put may store a message.  disk.h explains how the disk budget's parts
 * work together.  SQLite's PRAGMA max_page_count cannot do this job: it is per
 * connection, ignores the WAL and rolls back the whole transaction.
 *
 * The room (`bytes`) is at most the file system's free space plus the
 * database's free pages.  A copy-on-write file system needs new space to reuse
 * a page, so there the room is at most the free space.  A put needs
 *
 *     bytes > min_free_bytes + reserve     for priority 0 (bulk)
 *     bytes > min_free_bytes               for priority 1 to 3
 *
 * where 0 <= reserve <= 1 MiB.  On a nearly full disk, the message must also fit
 * into both the WAL and the database file, and within put_bytes.  put_bytes leaves
 * the relay enough space to copy the largest message to outbox_held, including its
 * write to the WAL.  On a disk that is too small for that, it leaves a fixed
 * fraction of the disk.  put_bytes does not apply on a copy-on-write file system.
 * Without these rules, a bulk backlog would shut out alarms, and a full outbox
 * could not drain, because recording a delivery is a write too.
 *
 * The room is compared before the put, so the last put may cross its limit.
 * Other writers can take the room at any time.  Nothing is refused if the free
 * space is unknown, and a min_free_bytes of 0 turns both inequalities off.  A
 * reply that has waited for room, and moves to an empty outbox, only has to fit
 * (see is_draining in outbox/writer.h).
 *
 * Tests: unit_test_room, unit_test_small_disk, unit_test_disk_budget.
 */
#ifndef POSTBAG_SRC_DISK_ROOM_H
#define POSTBAG_SRC_DISK_ROOM_H

#include "disk/disk.h"

/* Returns how many bytes of the spare file are never released for storing
 * messages.  Those bytes are kept so that a DELETE can run on a full disk. */
int64_t postbag__room_last_spare(const struct room *r);
/* Returns how much extra free space is needed before inserts by plain SQL are
 * accepted again after a refusal. */
int64_t postbag__room_hysteresis(const struct room *r);
/* Returns 1 if the free disk space is less than min_free_bytes plus
 * ROOM_AMPLE_BYTES. */
int postbag__room_is_short(const struct room *r);

#endif
