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
 * - Except on a copy-on-write file system, the message must also fit into put_bytes
 *   (in struct room).  That limit leaves space for the relay to copy the largest
 *   message to outbox_held for a retry.  The space kept for this copy is at most a
 *   fifth of all the space that Postbag can use.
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

/* Returns the size of the spare file's DELETE part: the space that is kept so that
 * a DELETE can run on a full disk.  A put never frees this part. */
int64_t postbag__room_last_spare(const struct room *r);
/* Returns how much extra free space is needed before inserts by plain SQL are
 * accepted again after a refusal. */
int64_t postbag__room_hysteresis(const struct room *r);

#endif
