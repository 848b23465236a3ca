/* SPDX-License-Identifier: MIT */
/* Updates metrics and writes log lines about send attempts and lost messages.
 * It has no influence on what is sent. */
#ifndef POSTBAG_SRC_SENDER_DELIVERY_LOG_H
#define POSTBAG_SRC_SENDER_DELIVERY_LOG_H

#include "base/log.h"
#include "mqtt/result_queue.h"
#include "outbox/held_store.h"
#include "sender/context.h"
#include "sender/window.h"

enum loss { LOSS_DEAD, LOSS_TRIMMED, LOSS_EXPIRED, LOSS_DAMAGED, LOSS_KINDS };

struct delivery_log {
    struct sender_context *ctx;
    uint32_t unlogged[LOSS_KINDS];
    int64_t refusal_us;
    struct log_limit dead_limit, expired_limit, refusal_limit, topic_limit;
    char last_dead[160]; /* error of the latest dead message */
    /* Topic and reason of the latest refusal; "" if there was none. */
    char refusal[180];
};

/* Counts and logs the result of a send.  Call it before the row is moved or
 * deleted, because it may read the row. */
void postbag__delivery_log_attempt(struct delivery_log *d,
    const struct slot *slot, const struct settled *result, int64_t now_us);
/* Reports the topic of a refused row.  `reason` is 0 if the broker has only hung
 * up.  At most one refusal per second is kept for the status, and at most one per
 * minute is logged. */
void postbag__delivery_log_refusal(
    struct delivery_log *d, int64_t seq, int reason, int64_t now_us);
void postbag__delivery_log_dead(struct delivery_log *d, const char *error);
void postbag__delivery_log_count(
    struct delivery_log *d, enum loss kind, int rows);
/* Logs the counts of dead and dropped messages: the first at once, and then one
 * summary every ten seconds. */
void postbag__delivery_log_flush(
    struct delivery_log *d, int64_t now_us, int is_final);
int64_t postbag__delivery_log_deadline(const struct delivery_log *d);

/* Formats the error that is stored for a refusal; its form is part of the
 * database format.  `reason` is 0 for a hang-up, and `text` is the broker's Reason
 * String. */
void postbag__describe_refusal(
    char out[HELD_ERROR_MAX + 1], int reason, const char *text);

#endif
