/* SPDX-License-Identifier: MIT */
/* Limits each lane's unconfirmed rows to its receipt window. */
#include "base/lesser.h"
#include "sender/receipts/parts.h"
#include "sender/receipts/receipts.h"

enum { MIN_WINDOW = 4 };
/* With bundles, a batch may exceed the ramp only up to this many rows.  A returning fleet
 * puts that many from each gateway ahead of its alarms.  Our back end gives each turn the
 * time for 20 messages, so with more, that queue would never shrink.  This still suffices
 * for a reading a minute during the wait of `setup --metered`. */
enum { BEYOND_RAMP = 16 };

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
    int may_fill =
        unsent > 0 && (unsent < BEYOND_RAMP || !sender_uses_bundles(r->ctx));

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
