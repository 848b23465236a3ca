/* SPDX-License-Identifier: MIT */
/*
 * Expiry drops messages whose ttl_ms is over, also while the link is down, so
 * that they make room for new ones.
 *
 *   expiry.c      the rule, and the passes that apply it to waiting rows
 *   ttl_store.c   the queries that find those rows
 *   first_seen.c  the age of rows that have no usable timestamp (pure)
 *   discards.c    the requests of an operator to discard a topic
 *
 * To add a rule, change postbag__expiry_left_ms in expiry.c.  The sender makes
 * every decision to expire a row with that function:
 *
 *   - before each send, with the whole row (attempt.c, batch/, receipts/, retry/);
 *   - in postbag__expiry_step, for held rows and the head of each lane.  The
 *     cursor is a prefix, so other rows of the log expire when their turn comes;
 *   - when room runs out (eviction.c), and to limit a wait (batch/wait.c).
 *
 * The row is complete only before a send.  The other callers fill in just seq,
 * ttl_ms and the timestamps, so row->topic is NULL there.  A rule that needs more
 * columns must add them to the queries in ttl_store.c, eviction.c and batch/wait.c.
 *
 * A rule for rows without a ttl_ms is harder to add.  The queries for held rows,
 * for eviction and for first-seen times (POSTBAG__UNSTAMPED) all skip such rows.
 * Those queries use partial indexes, which are part of the stored schema and cannot
 * change.  It is simpler to give such rows a ttl_ms when they are put.
 *
 * The expiry that the broker and the consumer see is separate: envelope/
 * computes it from ttl_ms.
 *
 * Discarded rows leave at the first two of those places.  Before a send, attempt.c
 * and retry/pass.c check for them.  batch/ need not, because the later rows of a
 * batch have the topic of its first.
 */
#ifndef POSTBAG_SRC_SENDER_EXPIRY_H
#define POSTBAG_SRC_SENDER_EXPIRY_H

#include "outbox/row.h"
#include "sender/context.h"
#include "sender/cursor.h"
#include "sender/expiry/discards.h"
#include "sender/expiry/first_seen.h"
#include "sender/held_queue.h"

struct expiry {
    struct sender_context *ctx;
    struct cursor *cursor;
    struct held_queue *held;

    /* When to look for expired rows again; INT64_MAX for never. */
    int64_t due_us;
    /* The number of cursor saves plus the number of refreshes of the held queue, at
     * the last call of postbag__expiry_plan. */
    uint32_t changes;
    /* The search for expired held rows continues after this seq. */
    int64_t held_after;
    /* The search for expired bulk rows continues after the seq bulk_after.  Every
     * row between the bulk cursor and that seq is either urgent or for another
     * destination.  bulk_others is the number of bulk rows in that range. */
    int64_t bulk_after;
    int bulk_others;
    struct first_seen seen;
    int is_seen_unsaved;
    /* Earliest time at which another entry may be added to `seen`. */
    int64_t mark_us;
    struct discards discards;
};

/* Returns how long the row may still wait: 0 if it has expired, or INT64_MAX if
 * it never expires. */
int64_t postbag__expiry_left_ms(
    const struct expiry *x, const struct row *row, int64_t now_us);

/* Returns 1 if an operator has discarded this row, 0 if not, or an error. */
static inline int expiry_is_discarded(const struct expiry *x, int64_t seq)
{
    return seq > x->discards.requests.upto
               ? 0
               : postbag__discard_covers(&x->ctx->dest, seq);
}

/* Loads the times at which rows were first seen.  Call it after acquiring the
 * lease. */
POSTBAG_CHECK int postbag__expiry_load(struct expiry *x);
/* Schedules a search for expired rows, if the outbox has changed and is not
 * empty. */
void postbag__expiry_plan(struct expiry *x);
/* Drops the rows that have expired or were discarded, if a search for them is
 * due. */
POSTBAG_CHECK int postbag__expiry_step(struct expiry *x, int64_t now_us);

#endif
