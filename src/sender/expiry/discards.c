/* SPDX-License-Identifier: MIT */
/* See discards.h. */
#include "sender/expiry/discards.h"

#include "outbox/lease.h"

enum { HELD_ROWS = 64 }; /* the most held rows that one step drops */

int postbag__discards_load(struct discards *d, const struct held_queue *held)
{
    struct discard_summary found;
    int err = postbag__discard_load(&held->ctx->dest, &found);

    if (err != POSTBAG_OK)
        return err;
    d->refreshes = held->refreshes;
    d->may_change = found.upto != 0 || held->stats.live > 0;
    if (found.sum == d->requests.sum)
        return 0;
    d->requests = found;
    d->held_after = 0;
    return 1;
}

/* Drops some of the held rows that match an operator's discard requests.
 * Returns 1 if it has found any, 0 if not, or an error. */
static int drop_held(struct discards *d, struct held_queue *held)
{
    int64_t seqs[HELD_ROWS];
    int64_t seq = d->held_after;
    int64_t lane = 0;
    int count = 0;
    int found = 1;
    int err = POSTBAG_OK;

    while (count < HELD_ROWS && found == 1) {
        found = postbag__discard_next_held(
            &held->ctx->dest, d->requests.upto, &seq, &lane);
        if (found == 1 && !postbag__held_queue_is_pinned(held, (int)lane, seq))
            seqs[count++] = seq;
    }
    if (found < 0)
        return found;
    if (count > 0)
        err = postbag__held_queue_remove(held, seqs, count, "discarded");
    return err != POSTBAG_OK ? err : seq != d->held_after;
}

int postbag__discards_step(struct discards *d, struct held_queue *held)
{
    struct sender_context *ctx = held->ctx;
    int has_held = drop_held(d, held);
    int is_passed;
    int err;

    if (has_held != 0)
        return has_held;
    d->held_after = postbag__cursor_passed(held->cursor, 1);
    is_passed = postbag__discard_is_passed(&ctx->dest, d->requests.upto);
    if (is_passed != 1)
        return is_passed;
    err = postbag__lease_begin(ctx->lease, DB_NORMAL);
    if (err == POSTBAG_OK)
        err = postbag__lease_end(
            ctx->lease, postbag__discard_finish(&ctx->dest, &d->requests));
    return err == POSTBAG_OK ? postbag__discards_load(d, held) : err;
}
