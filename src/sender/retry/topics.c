/* SPDX-License-Identifier: MIT */
#include "sender/retry/topics.h"

#include <stddef.h>

enum { IN_A_ROW = 3 };

struct topic *postbag__topics_find(struct topics *t, uint32_t hash)
{
    for (uint32_t i = 0; i < t->count; i++)
        if (t->all[i].hash == hash)
            return &t->all[i];
    return NULL;
}

/* Replaces a blocked topic only if all are blocked. */
static struct topic *add(struct topics *t, uint32_t hash)
{
    struct topic *topic;
    uint32_t tries = 0;

    if (t->count < KNOWN_TOPICS)
        topic = &t->all[t->count++];
    else
        do
            topic = &t->all[t->next_to_replace++ % KNOWN_TOPICS];
        while (topic->is_blocked && ++tries <= KNOWN_TOPICS);
    t->blocked -= topic->is_blocked;
    *topic = (struct topic){.hash = hash};
    return topic;
}

static void block(struct topics *t, struct topic *topic)
{
    if (topic->is_blocked)
        return;
    topic->is_blocked = 1;
    topic->refusals = IN_A_ROW;
    topic->accepted = 0;
    topic->probed = UINT8_MAX;
    t->blocked++;
    t->accepts = 0;
}

/* One more refusal blocks it again. */
static void unblock(struct topics *t, struct topic *topic)
{
    if (!topic->is_blocked)
        return;
    topic->is_blocked = 0;
    topic->refusals = IN_A_ROW - 1;
    topic->refused = 0;
    t->blocked--;
}

int postbag__topics_note_refusal(struct topics *t, uint32_t hash, int64_t seq,
    enum refusal refusal, int is_new)
{
    struct topic *topic = postbag__topics_find(t, hash);
    int are_many;

    is_new = is_new && (topic == NULL || topic->refused != seq);
    if (is_new && t->refusals <= FIRST_REFUSALS)
        t->refusals++;
    are_many = t->refusals > FIRST_REFUSALS;
    if (topic == NULL || (topic->refusals == 0 && is_new))
        t->accepts = 0;
    if (topic == NULL)
        topic = add(t, hash);
    if (is_new && topic->refusals < IN_A_ROW)
        topic->refusals++;
    topic->refused = seq;
    topic->is_idle = 0;
    if (refusal == REFUSAL_OF_MESSAGE)
        return 0;
    if (topic->refusals == IN_A_ROW ? are_many || refusal == REFUSAL_OF_TOPIC
                                    : are_many && topic->accepted == 0)
        block(t, topic);
    return topic->is_blocked ||
           (refusal == REFUSAL_OF_TOPIC && seq > topic->accepted &&
               !(is_new && topic->accepted != 0));
}

void postbag__topics_block(struct topics *t, uint32_t hash)
{
    struct topic *topic = postbag__topics_find(t, hash);

    if (topic == NULL)
        topic = add(t, hash);
    block(t, topic);
    topic->is_idle = 0;
}

int postbag__topics_note_accepted(struct topics *t, uint32_t hash, int64_t seq)
{
    struct topic *topic = postbag__topics_find(t, hash);
    int was_blocked = topic != NULL && topic->is_blocked;

    for (uint32_t i = 0; was_blocked && i < t->count; i++)
        unblock(t, &t->all[i]);
    if (topic == NULL)
        topic = add(t, hash);
    topic->refusals = 0;
    if (seq > topic->accepted)
        topic->accepted = seq;
    t->accepts = 1;
    return was_blocked;
}

void postbag__topics_forget_idle(struct topics *t)
{
    for (uint32_t i = 0; i < t->count; i++) {
        if (t->all[i].is_idle)
            unblock(t, &t->all[i]);
        t->all[i].is_idle = 1;
    }
}
