/* SPDX-License-Identifier: MIT */
/*
 * Batches (option batch_max): waiting rows of one lane and topic leave in one
 * PUBLISH.  A batch takes one slot of the window, and exists only in RAM.
 *
 * Only a PUBACK of success applies to its rows.  After any other result they
 * are sent again in smaller batches, and finally alone.  So refusals, attempts
 * and poison-message detection concern single messages, as without batches.
 */
#ifndef POSTBAG_SRC_SENDER_BATCH_H
#define POSTBAG_SRC_SENDER_BATCH_H

#include "sender/expiry.h"
#include "sender/receipts.h"

struct batch {
    struct sender_context *ctx;
    struct delivery_log *log;
    const struct poison *poison;
    struct flow *flow;
    struct cursor *cursor;
    const struct held_queue *held;
    const struct expiry *expiry;
    struct transmit *transmit;
    struct receipts *receipts;

    struct entry **members; /* of the next batch; NULL: batches are off */
    struct slot message;    /* what it is to the window */
    struct arena arena;     /* the row that was fetched last */
    uint32_t room;          /* for the rows of the next batch, in bytes */
    /* The last bulk batch's rows per KiB of its packet, in bytes. */
    uint32_t bytes_per_kib;

    /* A broker may refuse large packets without announcing its limit. */
    uint32_t accepted_bytes; /* the largest batch that it took */
    uint32_t max_bytes;      /* lowered after a larger one has failed ... */
    uint32_t pubacks_left;   /* ... for so many PUBACKs */
    uint32_t backoff;        /* doubles each time */
};

POSTBAG_CHECK int postbag__batch_open(struct batch *b);
void postbag__batch_close(struct batch *b);

/* The room in the window that this row's batch should wait for. */
uint32_t postbag__batch_bytes(
    const struct batch *b, int lane, const struct entry *e);
/* The row may be sent now: find others that may leave with it.  Returns how
 * many, or EFENCED.  If there are any, call _send next. */
POSTBAG_CHECK int postbag__batch_gather(struct batch *b, const struct turn *t,
    struct entry *first, const struct row *row);
/* Errors as of postbag__transmit_row.  After EINVAL the batch is split. */
POSTBAG_CHECK int postbag__batch_send(struct batch *b, const struct turn *t);

/* Once for the result of any send: log it for each row, and split a batch that
 * has failed. */
void postbag__batch_note_result(struct batch *b, const struct slot *slot,
    const struct settled *result, int64_t now_us);
/* Then settle the rows of an accepted batch.  After ENOMEM, call it again. */
POSTBAG_CHECK int postbag__batch_deliver(
    struct batch *b, const struct slot *slot);

#endif
