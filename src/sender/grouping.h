/* SPDX-License-Identifier: MIT */
/*
 * Group commits for a long held queue.  A row that enters or leaves it alone
 * writes about five pages.
 *
 * Until its group commits, a refused row stays in the look-ahead as
 * ENTRY_REFUSED, and a delivered one in the table.  A crash repeats their sends.
 * The three functions that take a row return 0 if it needs a commit of its own.
 */
#ifndef POSTBAG_SRC_SENDER_GROUPING_H
#define POSTBAG_SRC_SENDER_GROUPING_H

#include "sender/held_queue.h"

struct grouping {
    struct sender_context *ctx;
    const struct poison *poison;
    struct flow *flow;
    struct cursor *cursor;
    struct held_queue *held;

    struct {
        int64_t since_us; /* a row waits to be held; 0: none */
        int64_t alone_to; /* no groups up to this seq: one has failed */
    } lanes[POSTBAG__LANES];
    int64_t delivered_us; /* of the first row that waits to be removed */
};

/* The row of the log was refused with this reason code, and must be parked. */
int postbag__grouping_park(
    struct grouping *g, int lane, struct entry *e, int reason);
/* The row of the log must wait behind the held rows of its key. */
int postbag__grouping_follow(
    struct grouping *g, int lane, const struct entry *e);
/* The held row was delivered. */
int postbag__grouping_deliver(struct grouping *g, int64_t seq);

/* Commit the groups that are due, or all if force. */
POSTBAG_CHECK int postbag__grouping_commit(
    struct grouping *g, int64_t now_us, int force);
int64_t postbag__grouping_deadline(const struct grouping *g);
void postbag__grouping_abandon(struct grouping *g);

#endif
