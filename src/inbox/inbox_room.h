/* SPDX-License-Identifier: MIT */
/* How much of a small disk the inbox may take.  A few commands may use all
 * room, even min_free_bytes.  A backlog must leave some for the outbox. */
#ifndef POSTBAG_SRC_INBOX_INBOX_ROOM_H
#define POSTBAG_SRC_INBOX_INBOX_ROOM_H

#include "disk/disk.h"
#include "inbox/inbox_limit.h"

/* What a row takes besides its payload, headers and result. */
enum { INBOX_ROW_BYTES = 300 };

/* ENOSPC if the open transaction should not add a row of this size. */
POSTBAG_CHECK int postbag__inbox_check_room(
    struct room *r, const struct inbox_fill *fill, int64_t bytes);
/* ENOSPC if no command should start, since its reply would join the kept ones
 * and take the room of alarms. */
POSTBAG_CHECK int postbag__inbox_check_reply_room(struct room *r);

#endif
