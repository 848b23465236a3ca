/* SPDX-License-Identifier: MIT */
/*
 * The share of the disk for held and dead rows, unless options limit them: three
 * quarters of what they and the free room take together.  It is at least an
 * eighth of the disk, and at most the backlog's own limits.  Neither of these
 * bounds applies beyond the fixed limits of bound.h.
 */
#ifndef POSTBAG_SRC_SENDER_HELD_SHARE_H
#define POSTBAG_SRC_SENDER_HELD_SHARE_H

#include "sender/context.h"

/* By about how many rows is the share exceeded?  -1: the room is unknown. */
POSTBAG_CHECK int postbag__held_excess(struct sender_context *ctx,
    const struct held_stats *held, int64_t *rows_out);

#endif
