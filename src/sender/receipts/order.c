/* SPDX-License-Identifier: MIT */
/*
 * Keeps the order of a key up to the back end.  See receipts.h, and "Order" in
 * docs/wire-format.md.
 *
 * The unconfirmed rows of a key and lane form a *chain*, in which each row names the one
 * before it, its *predecessor*.  The back end ignores a row whose predecessor it lacks.
 * That row then gets no receipt, and is resent after its predecessor.  The chain is
 * derived from the unconfirmed rows at each send, so nothing is stored for it.
 *
 * A chain does not reach into the held queue.  Instead, no row is sent while an older
 * one of its key is held.
 */
#include "sender/receipts/receipts.h"

#include "base/lesser.h"
#include "outbox/outbox_store.h"
#include "sender/envelope/envelope.h"

/* A row with a TTL could expire while it waits, or while others wait for it. */
static int may_wait(const struct receipts *r, const struct row *row)
{
    return r->is_on && row->ttl_ms <= 0 && !row->is_replay_copy &&
           sender_needs_receipt(r->ctx, row);
}

/* Returns the seq of the chain's newest delivered row before `seq`, or 0.  A row that
 * coalescing has replaced will never be resent, so it leaves the chain. */
static int64_t find_delivered(
    struct receipts *r, int64_t seq, int lane, uint32_t chain)
{
    struct receipt *before;

    while ((before = postbag__unconfirmed_before(&r->list, seq, lane, chain)) !=
               NULL &&
           before->coalesces &&
           postbag__receipt_is_replaced(&r->ctx->dest, before->seq) == 1)
        before->chain = 0;
    return before == NULL ? 0 : before->seq;
}

/* Returns the same among the rows that have no PUBACK yet, as in a batch. */
static int64_t find_unsettled(struct lane *l, int64_t seq, uint32_t chain)
{
    for (uint32_t i = postbag__lane_seek(l, seq); i > 0;) {
        const struct entry *e = postbag__lane_at(l, --i);

        if (e->key == chain && e->is_chained && e->state != ENTRY_SETTLED)
            return e->seq;
    }
    return 0;
}

void postbag__receipts_chain(struct receipts *r, struct row *row)
{
    const struct envelope *envelope = r->transmit->envelope;

    row->is_chained =
        row->key != NULL && row->key[0] != '\0' && may_wait(r, row);
    row->may_be_dated =
        postbag__receipts_may_date_later(r, row) && may_wait(r, row);
    row->predecessor = 0;
    if (!row->is_chained)
        return;
    uint32_t chain = postbag__outbox_hash(row->key);
    int64_t seq = greater(find_delivered(r, row->seq, row->priority, chain),
        find_unsettled(&r->cursor->lanes[row->priority], row->seq, chain));

    /* The back end looks for a predecessor under the row's own source. */
    if (seq != 0 && postbag__envelope_source(envelope, seq) ==
                        postbag__envelope_source(envelope, row->seq))
        row->predecessor = seq;
}
