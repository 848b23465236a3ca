/* SPDX-License-Identifier: MIT */
/*
 * Applies the result of a send to its row.  A PUBACK for a row of the log moves
 * the cursor.  Every other result is left to retry/retry.h.
 *
 * A result that cannot be recorded yet keeps its window slot, so a busy
 * database causes no resend.
 */
#ifndef POSTBAG_SRC_SENDER_PUBACK_H
#define POSTBAG_SRC_SENDER_PUBACK_H

#include "mqtt/mailbox.h"
#include "sender/batch/batch.h"
#include "sender/context.h"
#include "sender/cursor.h"
#include "sender/delivery_log.h"
#include "sender/flow.h"
#include "sender/held_queue.h"
#include "sender/receipts/receipts.h"
#include "sender/retry/retry.h"

struct puback {
    struct sender_context *ctx;
    struct delivery_log *log;
    struct flow *flow;
    struct cursor *cursor;
    struct held_queue *held;
    struct receipts *receipts;
    struct batch *batch;
    struct retry *retry;
};

/* After a retryable error the row is still in flight: call again with the same
 * result.  After any other error it is sent again. */
POSTBAG_CHECK int postbag__puback_apply(
    const struct puback *p, const struct settled *result, int64_t now_us);
int postbag__puback_is_retryable(int err);

#endif
