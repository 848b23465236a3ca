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
    int has_logged_exempt; /* a message without a receipt was logged */
    int64_t refusal_us;
    struct log_limit dead_limit, expired_limit, refusal_limit, topic_limit;
    char last_dead[160]; /* error of the latest dead message */
    /* Topic and reason of the latest refusal; "" if there was none. */
    char refusal[200];
};

/* Counts and logs the result of a send.  Call it before the row is moved or
 * deleted, because it may read the row. */
void postbag__delivery_log_attempt(struct delivery_log *d,
    const struct slot *slot, const struct settled *result, int64_t now_us);
/* Reports the topic of a refused row.  `reason` is the broker's reason code, or 0
 * if the broker disconnected instead of answering.  The report is stored in
 * d->refusal at most once per second, and is logged at most once per minute. */
void postbag__delivery_log_refusal(
    struct delivery_log *d, int64_t seq, int reason, int64_t now_us);
void postbag__delivery_log_dead(struct delivery_log *d, const char *error);
void postbag__delivery_log_count(
    struct delivery_log *d, enum loss kind, int rows);
/* Logs how many messages have become dead or were dropped.  The first loss is
 * logged at once.  Later losses are summed up in a report every ten seconds. */
void postbag__delivery_log_flush(
    struct delivery_log *d, int64_t now_us, int is_final);
int64_t postbag__delivery_log_deadline(const struct delivery_log *d);

/* Formats the error text that is stored with a refused row.  The wording is part of
 * the database format.  `reason` is the broker's reason code, or 0 if the broker
 * disconnected instead of answering.  `text` is the broker's Reason String. */
void postbag__describe_refusal(
    char out[HELD_ERROR_MAX + 1], int reason, const char *text);

#endif
