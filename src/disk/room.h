/* SPDX-License-Identifier: MIT */
/*
 * Decides whether the disk has enough space for postbag_put to store a message.
 * Puts stop before the disk is full, for two reasons.  A bulk backlog must leave
 * space for alarms.  And the relay needs space to drain the outbox, because
 * recording a delivery is a write too.  See disk.h for the whole disk budget.
 *
 * The *room* (the field `bytes` of struct room) is the space that is left for
 * messages.  It is at most the file system's free space plus the database's
 * free pages.  On a copy-on-write file system, reusing a page takes new space,
 * so free pages count for less; see room_of in room.c.
 *
 * The *reserve* is the space that is kept for urgent messages, at most 1 MiB.
 * A put is accepted if
 *
 *     room > min_free_bytes + reserve     for priority 0 (bulk)
 *     room > min_free_bytes               for priority 1 to 3
 *
 * On a nearly full disk, two more rules apply:
 * - The message must fit into both the WAL and the database file.
 * - The message must leave space for the relay to hold the largest message for
 *   a retry, which copies that message to outbox_held.  On a tiny disk, a fixed
 *   fraction of the space is left instead.  The field put_bytes is the
 *   resulting limit.  A copy-on-write file system has no such limit.
 *
 * Exceptions:
 * - The room is checked before the put, so the last put may take it below the
 *   limit.  Other writers can also use up the room at any time.
 * - If the free space is unknown, every put is accepted.
 * - A min_free_bytes of 0 turns off the two inequalities above.
 * - A command's reply that has waited in the inbox for room may use all free disk
 *   space, if the outbox is empty (see is_draining in outbox/writer.h).
 *
 * SQLite's PRAGMA max_page_count could not replace this module.  It applies to one
 * connection only, ignores the WAL, and rolls back the whole transaction.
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
/* Returns 1 if disk space is short, that is, if less than min_free_bytes plus
 * ROOM_AMPLE_BYTES is free. */
int postbag__room_is_short(const struct room *r);

#endif
