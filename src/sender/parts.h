/* SPDX-License-Identifier: MIT */
/* The state of the sender.  sender.h explains how the parts work together. */
#ifndef POSTBAG_SRC_SENDER_PARTS_H
#define POSTBAG_SRC_SENDER_PARTS_H

#include "outbox/read_ahead.h"
#include "sender/batch/batch.h"
#include "sender/bottleneck.h"
#include "sender/lane_scheduler.h"
#include "sender/retry/retry.h"

/* The parts of the sender.  Each may use only those listed before it, and may change
 * them only through their functions.  The exceptions are a row's `struct entry` and
 * `struct slot`, which the code that handles the row changes directly.
 *
 * dispatch.c, attempt.c and puback.c use nearly all parts, so they take the whole
 * struct. */
struct sender {
    struct sender_context ctx;
    struct delivery_log log;
    struct pauses pauses;
    struct flow flow;
    struct cursor cursor;
    struct held_queue held;
    struct envelope envelope;
    struct transmit transmit;
    struct expiry expiry;
    struct receipts receipts;
    struct batch batch;
    struct retry retry;
    struct bottleneck bottleneck;

    /* The state of attempt.c. */
    struct read_ahead read_ahead;

    /* The state of dispatch.c. */
    struct lane_scheduler scheduler;
    /* Bit i is set if the last row that lane i sent was a held row.  This lets held
     * rows and log rows take turns. */
    unsigned held_last;
    /* Set if a held row was due but could not be sent yet.  The next step then
     * tries the held rows again. */
    int is_held_back;
};

#endif
