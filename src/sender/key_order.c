/* SPDX-License-Identifier: MIT */
/* See key_order.h. */
#include "sender/key_order.h"

#include <stddef.h>

#include "base/lesser.h"
#include "outbox/outbox_store.h"

/* The broker expires a bundle as a whole, so only rows whose TTLs agree in their four
 * highest bits share one.  They name no predecessor, and neither does a row with an empty
 * key. */
static uint32_t topic_in_bundle(const struct row *row)
{
    int64_t digits = greater(row->ttl_ms, 0);
    uint32_t shifts = 0;

    if (digits == 0 && (row->key == NULL || row->key[0] != '\0'))
        return TOPIC_BUNDLE;
    for (; digits >= 16; digits >>= 1)
        shifts++;
    return TOPIC_BUNDLE + 1 + 16 * shifts + (uint32_t)digits;
}

void postbag__key_note_topic(struct entry *e, const struct row *row)
{
    if (e->turned_down == 0)
        e->topic = row->retain       ? TOPIC_ALONE
                   : row->is_bundled ? topic_in_bundle(row)
                                     : postbag__outbox_hash(row->topic);
}

void postbag__key_forget_topic(struct entry *e)
{
    if (e->state == ENTRY_READY && e->turned_down == 0)
        e->topic = TOPIC_UNKNOWN;
}

uint32_t postbag__key_topic(const struct entry *e)
{
    return e->coalesces || e->turned_down != 0 || e->must_repeat ? TOPIC_ALONE
                                                                 : e->topic;
}

/* Returns the newest unsettled row with this key before the index *at, or NULL.  Sets *at
 * to that row's index. */
static const struct entry *previous(struct lane *l, uint32_t *at, uint32_t key)
{
    while (key != 0 && *at > 0) {
        const struct entry *e = postbag__lane_at(l, --*at);

        if (e->key == key && e->state != ENTRY_SETTLED)
            return e;
    }
    return NULL;
}

int postbag__key_may_follow(
    struct lane *l, const struct entry *e, enum key_order order)
{
    uint32_t topic = postbag__key_topic(e);
    uint32_t at = e->key == 0 ? 0 : postbag__lane_seek(l, e->seq);
    const struct entry *older;

    /* A member of the batch has passed this check for all rows before it. */
    while ((older = previous(l, &at, e->key)) != NULL &&
           older->batch != ENTRY_NEXT_BATCH) {
        uint32_t theirs = postbag__key_topic(older);

        if (order == KEY_STRICT || older->state != ENTRY_FLYING ||
            theirs == TOPIC_ALONE ||
            (topic != TOPIC_UNKNOWN && topic != theirs) ||
            (order == KEY_BUNDLES && theirs != TOPIC_BUNDLE))
            return 0;
    }
    return 1;
}

void postbag__key_note_refusal(struct lane *l)
{
    for (uint32_t k = 0; k < l->count; k++) {
        struct entry *e = postbag__lane_at(l, k);
        uint32_t at = k;

        if (e->state != ENTRY_FLYING || postbag__key_topic(e) != TOPIC_BUNDLE)
            continue;
        const struct entry *older = previous(l, &at, e->key);

        e->must_repeat = older != NULL &&
                         (older->state == ENTRY_READY || older->must_repeat);
    }
}
