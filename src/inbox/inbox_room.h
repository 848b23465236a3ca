/* SPDX-License-Identifier: MIT */
/* Limits how much of a small disk the inbox may use.  While the inbox holds
 * only a few commands, it may use all free space, even the last min_free_bytes.
 * With a backlog of commands, it must leave some space for the outbox. */
#ifndef POSTBAG_SRC_INBOX_INBOX_ROOM_H
#define POSTBAG_SRC_INBOX_INBOX_ROOM_H

#include "disk/disk.h"
#include "inbox/inbox_limit.h"

/* The size of a row without its payload, headers and result. */
enum { INBOX_ROW_BYTES = 300 };

/* Returns ENOSPC if the disk is too full for the open transaction to add an inbox
 * row of this size. */
POSTBAG_CHECK int postbag__inbox_check_room(
    struct room *r, const struct inbox_fill *fill, int64_t bytes);
/* Returns ENOSPC if commands must wait for disk space before they start.  They must
 * wait if many replies are already kept for lack of room in the outbox, and one
 * more reply would use the space that is reserved for alarms. */
POSTBAG_CHECK int postbag__inbox_check_reply_room(struct room *r);

#endif
