/* SPDX-License-Identifier: MIT */
/*
 * One attempt to send one row: the checks in their order (room, reservation,
 * coalescing, held rows of its key, poison, expiry), what must be on disk
 * first, and then the send.
 */
#ifndef POSTBAG_SRC_SENDER_ATTEMPT_H
#define POSTBAG_SRC_SENDER_ATTEMPT_H

#include "outbox/coalesce_store.h"
#include "sender/batch.h"
#include "sender/grouping.h"
#include "sender/quarantine.h"

struct attempt {
    struct sender_context *ctx;
    struct poison *poison;
    struct flow *flow;
    struct cursor *cursor;
    struct held_queue *held;
    const struct expiry *expiry;
    const struct quarantine *quarantine;
    struct transmit *transmit;
    struct receipts *receipts;
    struct batch *batch;
    struct grouping *grouping;

    struct coalesce_store coalesce;
};

/* These return an attempt_result or an error. */
POSTBAG_CHECK int postbag__attempt_log_row(
    struct attempt *a, const struct turn *t, struct entry *e);
POSTBAG_CHECK int postbag__attempt_held_row(
    struct attempt *a, const struct turn *t, struct row *row);
POSTBAG_CHECK int postbag__attempt_lost_row(
    struct attempt *a, const struct turn *t, struct receipt *lost);

#endif
