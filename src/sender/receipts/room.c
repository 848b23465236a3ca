/* SPDX-License-Identifier: MIT */
/* Limits each lane's unconfirmed rows to its receipt window. */
#include "base/lesser.h"
#include "sender/receipts/parts.h"
#include "sender/receipts/receipts.h"

enum { MIN_WINDOW = 4 };
/* With bundles, a batch may exceed the ramp only up to these numbers of rows.  A returning
 * fleet puts the first from each gateway ahead of its alarms.  It still suffices for a reading
 * a minute during the wait of `setup --metered`.  After an answer, the gateways take turns,
 * and the second number keeps the back end busy during each. */
enum { ROWS_AT_FIRST = 16, ROWS_IN_TURN = 32 };

static uint32_t first_sends_in_flight(const struct receipts *r, int lane)
{
    const struct window *w = &r->flow->window;
    uint32_t weight = 0;

    for (uint32_t i = 0; i < w->size; i++)
        if (w->slots[i].used && w->slots[i].lane == lane &&
            w->slots[i].needs_receipt && !w->slots[i].is_resend)
            weight += weight_of(r, w->slots[i].bytes) + w->slots[i].more;
    return weight;
}

int postbag__receipts_have_room(
    const struct receipts *r, int lane, uint32_t unsent)
{
    const struct lane_receipts *sums = &r->list.lanes[lane];
    uint32_t used = sums->all + first_sends_in_flight(r, lane) + unsent;
    /* A batch that has begun may fill up, so that the ramp costs no packets. */
    uint32_t rows = r->takes_turns ? ROWS_IN_TURN : ROWS_AT_FIRST;
    int may_fill =
        unsent > 0 && (unsent < rows || !sender_uses_bundles(r->ctx));

    return !has_unread(r, lane) &&
           (may_fill || postbag__pace_allows(r, lane, used - sums->resting)) &&
           used - sums->resting < r->lanes[lane].window &&
           used < r->ctx->config->receipt_window &&
           (used < first_window(r) ||
               sums->bytes + r->flow->window.bytes < r->lane_bytes);
}

int postbag__receipts_admit(
    const struct receipts *r, int lane, const struct row *row)
{
    if (r->is_ending || (r->is_on && !r->is_adopted))
        return 0;
    return !sender_needs_receipt(r->ctx, row) ||
           postbag__receipts_have_room(r, lane, 0);
}

int postbag__receipts_admit_batch(
    const struct receipts *r, int lane, const struct slot *batch)
{
    return !batch->needs_receipt ||
           postbag__receipts_have_room(
               r, lane, weight_of(r, batch->bytes) + batch->more);
}

void postbag__receipts_adapt_window(struct receipts *r, int lane,
    uint32_t confirmed, uint32_t lost, int has_earned)
{
    uint32_t most = r->ctx->config->receipt_window;
    int64_t window = r->lanes[lane].window;

    if (r->list.lanes[lane].all == 0 && r->cursor->lanes[lane].count == 0)
        window = first_window(r);
    if (lost > 0)
        window -= lesser(lost, window / 2);
    else if (window < first_window(r))
        window = lesser(window + (confirmed + 7) / 8, first_window(r));
    else if (has_earned)
        window += confirmed;
    r->lanes[lane].window =
        (uint32_t)lesser(window < MIN_WINDOW ? MIN_WINDOW : window, most);
}
