/* SPDX-License-Identifier: MIT */
/* See key_order.h. */
#include "sender/key_order.h"

#include "outbox/outbox_store.h"

void postbag__key_note_topic(struct entry *e, const struct row *row)
{
    if (e->turned_down == 0)
        e->topic = row->retain ? TOPIC_ALONE : postbag__outbox_hash(row->topic);
}

uint32_t postbag__key_topic(const struct entry *e)
{
    return e->coalesces || e->turned_down != 0 ? TOPIC_ALONE : e->topic;
}

int postbag__key_may_follow(
    struct lane *l, const struct entry *e, int is_pipelined)
{
    uint32_t topic = postbag__key_topic(e);

    for (uint32_t k = 0; e->key != 0; k++) {
        const struct entry *older = postbag__lane_at(l, k);
        uint32_t theirs = postbag__key_topic(older);

        if (older == e)
            break;
        if (older->key != e->key || older->state == ENTRY_SETTLED ||
            older->batch == ENTRY_NEXT_BATCH)
            continue;
        if (!is_pipelined || older->state != ENTRY_FLYING ||
            theirs == TOPIC_ALONE ||
            (topic != TOPIC_UNKNOWN && topic != theirs))
            return 0;
    }
    return 1;
}
