/* SPDX-License-Identifier: MIT */
/* Implements lane.h.  It does no I/O, and only the engine's thread uses it. */
#include "outbox/lane.h"

#include <assert.h>
#include <string.h>

#include "base/mem.h"

int postbag__lane_init(struct lane *l, uint32_t size)
{
    memset(l, 0, sizeof(*l));
    l->ring = postbag__alloc(sizeof(*l->ring) * size);
    if (l->ring == NULL)
        return POSTBAG_ENOMEM;
    l->size = size;
    return POSTBAG_OK;
}

void postbag__lane_free(struct lane *l)
{
    postbag__free(l->ring);
    memset(l, 0, sizeof(*l));
}

void postbag__lane_restart(struct lane *l, int64_t acked, int64_t sent_hi)
{
    l->head = 0;
    l->count = 0;
    l->acked = acked;
    l->saved = acked;
    l->scanned = acked;
    l->sent_hi = sent_hi;
    l->begun = sent_hi;
    memset(&l->gain, 0, sizeof(l->gain));
}

int postbag__lane_is_full(const struct lane *l)
{
    return l->count == l->size;
}

struct entry *postbag__lane_at(struct lane *l, uint32_t i)
{
    uint32_t at = l->head + i;

    /* Many ARM CPUs have no instruction for a division. */
    return &l->ring[at < l->size ? at : at - l->size];
}

struct entry *postbag__lane_push(
    struct lane *l, int64_t seq, uint32_t bytes, uint32_t key)
{
    struct entry *e = postbag__lane_at(l, l->count);

    l->count++;
    l->scanned = seq;
    *e = (struct entry){
        .seq = seq, .bytes = bytes, .key = key, .state = ENTRY_READY};
    return e;
}

int postbag__lane_has_older(struct lane *l, uint32_t i)
{
    uint32_t key = postbag__lane_at(l, i)->key;

    while (i-- > 0) {
        const struct entry *e = postbag__lane_at(l, i);

        if (e->key == key && e->state != ENTRY_SETTLED &&
            e->batch != ENTRY_NEXT_BATCH)
            return 1;
    }
    return 0;
}

int postbag__lane_has_follower(struct lane *l, const struct entry *e)
{
    for (uint32_t k = l->count; e->key != 0 && k-- > 0;) {
        const struct entry *later = postbag__lane_at(l, k);

        if (later->seq <= e->seq)
            break;
        if (later->key == e->key && later->state != ENTRY_SETTLED)
            return 1;
    }
    return 0;
}

uint32_t postbag__lane_seek(struct lane *l, int64_t seq)
{
    uint32_t low = 0;
    uint32_t high = l->count;

    /* Try the oldest entry first, because PUBACKs usually arrive in order. */
    if (high == 0 || postbag__lane_at(l, 0)->seq >= seq)
        return 0;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;

        if (postbag__lane_at(l, middle)->seq < seq)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct entry *postbag__lane_find(struct lane *l, int64_t seq)
{
    uint32_t i = postbag__lane_seek(l, seq);
    struct entry *e = i < l->count ? postbag__lane_at(l, i) : NULL;

    return e != NULL && e->seq == seq ? e : NULL;
}

struct entry *postbag__lane_overtaken(struct lane *l)
{
    for (uint32_t k = l->count; k-- > 1;) {
        const struct entry *e = postbag__lane_at(l, k);

        if (e->state == ENTRY_SETTLED && e->outcome == OUTCOME_DELIVERED)
            return postbag__lane_at(l, 0);
    }
    return NULL;
}

static void count_lost(struct lost *lost, const struct entry *e)
{
    if (lost->n == 0)
        lost->lo = e->seq;
    lost->hi = e->seq;
    lost->n++;
    lost->bytes += e->bytes;
}

static void count_replaced(struct lane *l, const struct entry *e)
{
    struct lost *range = l->gain.replaced;
    const struct lost *last = range + POSTBAG__LANE_RANGES - 1;

    while (range < last && range->n != 0 && range->hi + 1 != e->seq)
        range++;
    count_lost(range, e);
}

static int is_dropped(const struct entry *e)
{
    return e->outcome == OUTCOME_EXPIRED || e->outcome == OUTCOME_DAMAGED ||
           e->outcome == OUTCOME_DISCARDED;
}

static int extends_lost(
    const struct lane_gain *g, const struct entry *e, enum outcome why)
{
    int last = g->lost_count - 1;

    return last >= 0 && g->lost[last].hi + 1 == e->seq &&
           g->lost_as[last] == why;
}

static void count_dropped(struct lane_gain *g, const struct entry *e)
{
    if (!extends_lost(g, e, (enum outcome)e->outcome)) {
        assert(g->lost_count < POSTBAG__LOST_RANGES);
        g->lost_as[g->lost_count++] = e->outcome;
    }
    count_lost(&g->lost[g->lost_count - 1], e);
}

static void count_gain(struct lane *l, const struct entry *e)
{
    if (e->outcome == OUTCOME_GONE)
        return;
    l->gain.rows++;
    l->gain.bytes += e->bytes;
    l->gain.delivered += e->outcome == OUTCOME_DELIVERED;
    l->gain.passed += e->outcome == OUTCOME_PASSED;
    l->gain.dropped += is_dropped(e) || e->outcome == OUTCOME_REPLACED;
    if (e->outcome != OUTCOME_DELIVERED && e->outcome != OUTCOME_PASSED)
        l->skipped = e->seq;
    if (is_dropped(e))
        count_dropped(&l->gain, e);
    if (e->outcome == OUTCOME_REPLACED)
        count_replaced(l, e);
}

/* Removes the settled entries from the head of the ring, and moves the cursor past
 * them.  If the ring becomes empty, every scanned row is settled, so the cursor
 * moves to l->scanned. */
static void advance(struct lane *l)
{
    while (l->count > 0) {
        const struct entry *e = postbag__lane_at(l, 0);

        if (e->state != ENTRY_SETTLED)
            return;
        count_gain(l, e);
        l->acked = e->seq;
        l->head = (l->head + 1) % l->size;
        l->count--;
    }
    l->acked = l->scanned;
}

void postbag__lane_settle(struct lane *l, struct entry *e, enum outcome outcome)
{
    e->state = ENTRY_SETTLED;
    e->outcome = (unsigned)outcome & 7u;
    advance(l);
}

int postbag__lane_can_drop(
    struct lane *l, const struct entry *e, enum outcome why)
{
    if (e != postbag__lane_at(l, 0))
        return 0;
    if (l->gain.lost_count < POSTBAG__LOST_RANGES)
        return 1;
    return extends_lost(&l->gain, e, why) ? 1 : -1;
}

void postbag__lane_reconsider(struct lane *l)
{
    for (uint32_t i = 0; i < l->count; i++) {
        struct entry *e = postbag__lane_at(l, i);

        if (e->state != ENTRY_REFUSED)
            continue;
        e->state = ENTRY_READY;
        e->topic = 0; /* also clears e->reason: both are in one union */
    }
}

void postbag__lane_release(struct lane *l)
{
    for (uint32_t i = 0; i < l->count; i++) {
        struct entry *e = postbag__lane_at(l, i);

        if (e->state == ENTRY_FLYING)
            e->state = ENTRY_READY;
        e->must_repeat = 0;
    }
    postbag__lane_reconsider(l);
}

void postbag__lane_scanned_to(struct lane *l, int64_t seq)
{
    if (seq > l->scanned)
        l->scanned = seq;
    if (l->count == 0)
        l->acked = l->scanned;
}
