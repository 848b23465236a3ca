/* SPDX-License-Identifier: MIT */
#include "sender/refusals.h"

#include <stddef.h>

/* So many refused messages in a row, and an accepted topic counts as denied. */
enum { DENIED = 3 };

void postbag__refusals_start(struct refusals *r, uint32_t messages)
{
    *r = (struct refusals){.messages = messages};
}

static struct topic_record *find(struct refusals *r, uint32_t topic)
{
    for (int i = 0; i < REFUSALS_TOPICS; i++)
        if (r->topics[i].hash == topic)
            return &r->topics[i];
    return NULL;
}

static struct topic_record *find_or_add(
    struct refusals *r, uint32_t topic, uint8_t streak)
{
    struct topic_record *t = find(r, topic);

    if (t != NULL)
        return t;
    t = &r->topics[r->oldest++ % REFUSALS_TOPICS];
    *t = (struct topic_record){.hash = topic, .streak = streak};
    return t;
}

int postbag__refusals_note(
    struct refusals *r, uint32_t topic, int lane, int is_new)
{
    struct topic_record *t = find_or_add(r, topic, DENIED);

    if (is_new && r->messages <= REFUSALS_FEW)
        r->messages++;
    if (is_new && t->streak < DENIED)
        t->streak++;
    t->lanes |= (uint8_t)(1u << lane);
    return r->messages > REFUSALS_FEW && t->streak == DENIED;
}

int postbag__refusals_note_accepted(struct refusals *r, uint32_t topic)
{
    struct topic_record *t = find_or_add(r, topic, 0);
    int was_denied = t->streak == DENIED;

    t->streak = 0;
    return was_denied;
}

int postbag__refusals_is_denied(struct refusals *r, uint32_t topic, int lane)
{
    const struct topic_record *t = find(r, topic);

    return t != NULL && t->streak == DENIED && (t->lanes >> lane & 1) != 0;
}

void postbag__refusals_forget_lane(struct refusals *r, int lane)
{
    for (int i = 0; i < REFUSALS_TOPICS; i++)
        r->topics[i].lanes &= (uint8_t) ~(1u << lane);
}
