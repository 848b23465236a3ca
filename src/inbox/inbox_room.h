/* SPDX-License-Identifier: MIT */
/* Limits how much of a small disk the inbox may use.  A small inbox may use even
 * the last min_free_bytes.  An inbox with many waiting commands, or with many
 * remembered IDs, must leave some space for the outbox. */
#ifndef POSTBAG_SRC_INBOX_INBOX_ROOM_H
#define POSTBAG_SRC_INBOX_INBOX_ROOM_H

#include "disk/disk.h"
#include "inbox/inbox_limit.h"

/* The size of a row without its payload, headers and result. */
enum { INBOX_ROW_BYTES = 300 };

/* Checks that the disk has space for a new inbox row of this size, in addition to
 * the writes of the open transaction.  Returns ENOSPC if not. */
POSTBAG_CHECK int postbag__inbox_check_room(
    struct room *r, const struct inbox_fill *fill, int64_t bytes);
/* Checks that there is disk space for a reply, before a command starts.  Returns
 * ENOSPC if the command must wait.  That happens if both of these are true:
 * - Many replies already wait in the inbox, because the outbox has no room.
 * - One more reply would use the disk space that is reserved for alarms. */
POSTBAG_CHECK int postbag__inbox_check_reply_room(struct room *r);

#endif
