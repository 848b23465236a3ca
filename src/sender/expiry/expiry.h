/* SPDX-License-Identifier: MIT */
/*
 * Expiry drops messages whose ttl_ms is over, to make room for new ones.  It does
 * so even while the link is down.
 *
 *   expiry.c      the expiry rule, and the search for expired rows
 *   ttl_store.c   the queries of that search
 *   first_seen.c  the age of rows that have no usable timestamp (no I/O)
 *   discards.c    an operator's requests to discard a topic
 *
 * One function decides whether a waiting row has expired: postbag__expiry_left_ms
 * in expiry.c.  (retry/known_good.c judges delivered rows.)  It is called:
 * - before each send (attempt.c, batch/, receipts/, retry/);
 * - in postbag__expiry_step, for held rows and for the first rows of each lane.  A
 *   cursor cannot skip a row, so a later row expires only when its turn comes;
 * - when room runs out (eviction.c);
 * - to limit the wait for a fuller batch (batch/wait.c).
 *
 * To add an expiry rule, change that function, and note two limits:
 * - The function gets the complete row only before a send.  The other callers fill
 *   in just seq, ttl_ms and the timestamps, so row->topic is NULL.  If the rule
 *   needs more columns, add them to the queries in ttl_store.c, eviction.c and
 *   batch/wait.c.
 * - If the rule is for rows that have no ttl_ms, it is simplest to give those rows
 *   a ttl_ms when they are put.  Otherwise three searches would skip them: the
 *   searches for held rows, for eviction and for first-seen times
 *   (POSTBAG__UNSTAMPED).  These searches are hard to extend, because some use
 *   indexes that list only rows with a ttl_ms.  The indexes are part of the stored
 *   schema, which cannot change.
 *
 * Rows that an operator has discarded are dropped by postbag__expiry_step too.
 * attempt.c and retry/pass.c also check for them before a send.  batch/ needs no
 * such check, because all rows of a batch have the same topic as its first row,
 * which was checked already.
 *
 * The expiry time that is sent to the broker and the consumer does not come from
 * this module.  envelope/ computes it from ttl_ms.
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
    /* The sum of two counters: the saves of the cursor, and the refreshes of the
     * held queue.  postbag__expiry_plan stores the sum here, to detect at its next
     * call whether the outbox has changed. */
    uint32_t changes;
    /* Until this time, a lane's expired rows wait for others to share their commit. */
    int64_t gather_us[POSTBAG__LANES];
    /* The search for expired held rows continues after this seq. */
    int64_t held_after;
    /* The search for expired bulk rows continues after the seq bulk_after, to avoid
     * reading the same rows again.  All bulk rows between the bulk cursor and
     * bulk_after are for other destinations.  bulk_others is the number of those
     * rows. */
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
