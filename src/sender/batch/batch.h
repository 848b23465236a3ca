/* SPDX-License-Identifier: MIT */
/*
 * Batches (option batch_max): waiting rows of one lane and topic leave in one
 * PUBLISH.  A batch takes one slot of the window, and exists only in RAM.
 *
 * Only a PUBACK of success applies to its rows.  After any other result they
 * are sent again in smaller batches, and finally alone.  So refusals, attempts
 * and poison-message detection concern single messages, as without batches.
 *
 *   batch.c  gathers the rows, sends them, and applies the result to each
 *   wait.c   holds new bulk rows back for a fuller batch (option batch_wait_ms)
 *
 * The bytes of a batch are encoded by envelope/pack.c.
 */
#ifndef POSTBAG_SRC_SENDER_BATCH_H
#define POSTBAG_SRC_SENDER_BATCH_H

#include "base/arena.h"
#include "mqtt/result_queue.h"
#include "outbox/detach_store.h"
#include "outbox/lane.h"
#include "outbox/row.h"
#include "sender/context.h"
#include "sender/cursor.h"
#include "sender/delivery_log.h"
#include "sender/expiry/expiry.h"
#include "sender/flow.h"
#include "sender/held_queue.h"
#include "sender/receipts/receipts.h"
#include "sender/transmit.h"
#include "sender/window.h"

struct batch {
    struct sender_context *ctx;
    struct delivery_log *log;
    struct flow *flow;
    struct cursor *cursor;
    const struct held_queue *held;
    const struct expiry *expiry;
    struct transmit *transmit;
    struct receipts *receipts;

    struct entry **members; /* of the next batch; NULL: batches are off */
    struct slot message;    /* the next batch's window slot */
    struct arena arena;     /* the row that was fetched last */
    uint32_t room;          /* for the rows of the next batch, in bytes */
    /* Bytes of rows per KiB of packet, in the last bulk batch. */
    uint32_t bytes_per_kib;

    /* A broker may refuse large packets without announcing its limit. */
    uint32_t accepted_bytes; /* the largest batch that it accepted */
    uint32_t max_bytes;      /* size limit; lowered when a batch fails */
    uint32_t pubacks_left;   /* PUBACKs until max_bytes is restored */
    uint32_t backoff;        /* the next pubacks_left; doubles each time */

    struct {
        int64_t released;     /* bulk rows up to this seq may be sent */
        int64_t seen;         /* rows up to this seq were counted */
        int64_t due_us;       /* the next release; INT64_MAX: no row waits */
        uint32_t rows, bytes; /* totals of the waiting rows */
        uint32_t refreshes;   /* of the held queue, at the last check */
        struct detach_options detach; /* the strictest of all relays */
    } wait;
};

/* ---- the path of a message; without batches, these change nothing ---- */

/* Does this bulk row wait for a fuller batch? */
int postbag__batch_holds_back(const struct batch *b, int64_t seq);
/* The room in the window that the row needs, with its likely batch. */
uint32_t postbag__batch_bytes(
    const struct batch *b, int lane, const struct entry *e);
/* The row may be sent now: send it with others, if any can join it.  Returns
 * ATTEMPT_PROCEED if the caller must send it alone, another attempt_result, or an
 * error like postbag__transmit_row, but never EINVAL. */
POSTBAG_CHECK int postbag__batch_send(struct batch *b, const struct turn *t,
    struct entry *first, const struct row *row);
/* Once for the result of any send: adapt the size of batches.  For a batch, also
 * log each row, and split the batch if it has failed. */
void postbag__batch_note_result(struct batch *b, const struct slot *slot,
    const struct settled *result, int64_t now_us);
/* Then settle the rows of an accepted batch.  After ENOMEM, call it again. */
POSTBAG_CHECK int postbag__batch_deliver(
    struct batch *b, const struct slot *slot);

/* ---- for sender.c ---- */

POSTBAG_CHECK int postbag__batch_check_options(
    const struct postbag_config *config, struct postbag_fault *why);
POSTBAG_CHECK int postbag__batch_open(struct batch *b);
void postbag__batch_close(struct batch *b);

/* Before each dispatch: end the wait if that is due, or after an error. */
void postbag__batch_step(struct batch *b, int64_t now_us);
/* Release all rows that are in the log now. */
void postbag__batch_end_wait(struct batch *b);
/* On a standby: make the lease owner do that. */
POSTBAG_CHECK int postbag__batch_end_owners_wait(struct sender_context *ctx);

#endif
