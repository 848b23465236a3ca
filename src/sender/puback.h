/* SPDX-License-Identifier: MIT */
/*
 * Applies the result of a send to its row.  A PUBACK moves the cursor, or
 * removes a held row; a refusal holds the row or dead-letters it; a lost
 * connection or throttling puts it back without counting an attempt.
 */
#ifndef POSTBAG_SRC_SENDER_PUBACK_H
#define POSTBAG_SRC_SENDER_PUBACK_H

#include "mqtt/mailbox.h"
#include "sender/batch/batch.h"
#include "sender/context.h"
#include "sender/cursor.h"
#include "sender/delivery_log.h"
#include "sender/flow.h"
#include "sender/grouping.h"
#include "sender/held_queue.h"
#include "sender/poison.h"
#include "sender/probe.h"
#include "sender/receipts/receipts.h"

struct puback {
    struct sender_context *ctx;
    struct delivery_log *log;
    struct poison *poison;
    struct flow *flow;
    struct cursor *cursor;
    struct held_queue *held;
    struct receipts *receipts;
    struct batch *batch;
    struct probe *probe;
    struct grouping *grouping;
};

/* After a retryable error the row is still in flight: call again with the same
 * result.  After any other error it is sent again. */
POSTBAG_CHECK int postbag__puback_apply(
    const struct puback *p, const struct settled *result, int64_t now_us);
int postbag__puback_is_retryable(int err);

#endif
