/* SPDX-License-Identifier: MIT */
/*
 * With the option batch_max, several waiting rows of one lane and topic are sent in
 * one PUBLISH, a *batch*.  A batch takes one slot of the send window, and exists
 * only in RAM.  With the option bundle_topic, a batch of bulk can be a *bundle*, which
 * has any topics, and may have only one row.
 *
 * If the broker accepts a batch, all its rows are delivered.  After any other
 * result, the rows are sent again in smaller batches, and finally alone.  So only a
 * message that was sent alone can be held as refused, use up an attempt, or become
 * a suspect.
 *
 *   batch.c     gathers the rows, sends them, and applies the result to each
 *   bundling.c  decides whether bundles may be sent
 *   wait.c      holds new bulk rows back for a fuller batch (option batch_wait_ms)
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
#include "sender/batch/bundling.h"
#include "sender/context.h"
#include "sender/cursor.h"
#include "sender/delivery_log.h"
#include "sender/expiry/expiry.h"
#include "sender/flow.h"
#include "sender/held_queue.h"
#include "sender/key_order.h"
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

    /* The rows of the next batch; NULL if batches are off. */
    struct entry **members;
    struct slot message; /* the next batch's window slot */
    struct arena arena;  /* memory for the row that was fetched last */
    uint32_t room;       /* how many bytes of rows the next batch may hold */
    int has_key;         /* one of its rows has a key */
    int is_for_shared;   /* it must suit shared workers */
    /* The compression ratio of the last bulk batch, as bytes of rows per KiB of
     * packet.  It is used to estimate how many bytes of rows fit into the next
     * one.  The second element is for bundles. */
    uint32_t bytes_per_kib[2];

    /* The next four fields adapt the size of batches, because a broker may
     * refuse large packets without announcing its limit. */
    /* Size of the largest batch that the broker has accepted. */
    uint32_t accepted_bytes;
    uint32_t max_bytes; /* size limit; lowered when a batch fails */
    /* After this many more PUBACKs, max_bytes gets its full value again. */
    uint32_t pubacks_left;
    /* The starting value of pubacks_left when max_bytes is lowered.  `backoff`
     * doubles each time max_bytes returns to its full value.  So if large batches
     * keep failing, they are tried less and less often. */
    uint32_t backoff;

    struct bundling bundling;

    struct {
        int64_t released; /* bulk rows up to this seq may be sent */
        /* The search for newly put rows continues after this seq. */
        int64_t seen;
        /* When the waiting rows must be sent; INT64_MAX if none waits. */
        int64_t due_us;
        uint32_t rows, bytes; /* totals of the waiting rows */
        /* The value of held->refreshes at the last search for newly put rows.  The
         * sender learns of new rows only when it rereads the database, and each
         * reread raises held->refreshes.  So while that counter is unchanged,
         * another search would find nothing. */
        uint32_t refreshes;
        /* The strictest detach_after_* limits of all relays.  The wait for a fuller
         * batch ends well before the backlog reaches these limits.  Otherwise
         * another relay could detach this destination. */
        struct detach_options detach;
    } wait;
};

/* ---- called for each message ---- */

/* Sets row->is_bundled, and notes the row's topic in `e` (key_order.h). */
void postbag__batch_classify(
    const struct batch *b, struct entry *e, struct row *row);
/* Returns how many packets of a key the lane may have in flight in this step. */
enum key_order postbag__batch_key_order(const struct batch *b, int lane);

/* ---- called for each message; these do nothing if batches are off ---- */

/* Does this bulk row wait for a fuller batch? */
int postbag__batch_holds_back(const struct batch *b, int64_t seq);
/* Returns the bytes that must be free in the send window before this row is
 * sent.  For a bulk row, that is the estimated size of its batch. */
uint32_t postbag__batch_bytes(
    const struct batch *b, int lane, const struct entry *e);
/* Sends the row in a batch, if it is bundled or other rows can join it.  Call it only
 * for a row that may be sent now.  Returns:
 * - ATTEMPT_PROCEED if no batch was formed.  The caller must send the row alone.
 * - Another attempt_result, such as ATTEMPT_SENT, if the caller must not send it.
 * - An error, as postbag__transmit_row does, but never EINVAL. */
POSTBAG_CHECK int postbag__batch_send(struct batch *b, const struct turn *t,
    struct entry *first, const struct row *row);
/* Call this once for the result of every send, to adapt the size limit of batches.
 * If the send was a batch, this function also logs each of its rows.  If that batch
 * failed, its rows are marked to be sent in smaller batches. */
void postbag__batch_note_result(struct batch *b, const struct slot *slot,
    const struct settled *result, int64_t now_us);
/* Settles the rows of an accepted batch.  Call postbag__batch_note_result first.  If
 * this function returns ENOMEM, call it again later, but do not repeat the call of
 * postbag__batch_note_result. */
POSTBAG_CHECK int postbag__batch_deliver(
    struct batch *b, const struct slot *slot);

/* ---- for sender.c ---- */

POSTBAG_CHECK int postbag__batch_check_options(
    const struct postbag_config *config, struct postbag_fault *why);
POSTBAG_CHECK int postbag__batch_open(struct batch *b);
void postbag__batch_close(struct batch *b);

/* Call this in each step, before sending.  It decides whether bundles may be sent.  It
 * also checks whether the waiting rows are due, and if so ends the wait for a fuller
 * batch.  An error during the check ends the wait too. */
void postbag__batch_step(struct batch *b, int64_t now_us);
/* Ends the wait for a fuller batch, for all rows that are in the log now. */
void postbag__batch_end_wait(struct batch *b);
/* For a standby: asks the active relay, through the database, to end its wait
 * for a fuller batch. */
POSTBAG_CHECK int postbag__batch_end_owners_wait(struct sender_context *ctx);

#endif
