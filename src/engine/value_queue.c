/* SPDX-License-Identifier: MIT */
/* See value_queue.h. */
#include "engine/value_queue.h"

#include <assert.h>
#include <string.h>

#include "base/mem.h"
#include "mqtt/frame_copy.h"

int postbag__value_queue_add(
    struct value_queue *q, const struct postbag_frame *f, int64_t now_us)
{
    uint32_t bytes =
        (uint32_t)(sizeof(struct queued_value) + postbag__frame_bytes(f));
    int fits = atomic_fetch_add(&q->bytes, bytes) + bytes <= VALUE_QUEUE_BYTES;
    struct queued_value *v = fits ? postbag__alloc(bytes) : NULL;

    if (v == NULL) {
        q->bytes -= bytes;
        return fits ? POSTBAG_ENOMEM : POSTBAG_EFULL;
    }
    (void)postbag__frame_copy(&v->frame, v + 1, f);
    v->added_us = now_us;
    v->bytes = bytes;
    v->next = q->incoming;
    while (!atomic_compare_exchange_weak(&q->incoming, &v->next, v))
        continue;
    return POSTBAG_OK;
}

/* Empties `incoming`, and returns its values, oldest first. */
static struct queued_value *take_incoming(struct value_queue *q)
{
    struct queued_value *v = atomic_exchange(&q->incoming, NULL);
    struct queued_value *oldest = NULL;

    while (v != NULL) {
        struct queued_value *older = v->next;

        v->next = oldest;
        oldest = v;
        v = older;
    }
    return oldest;
}

static void remove_at(struct value_queue *q, struct queued_value **at)
{
    struct queued_value *v = *at;

    assert(v != NULL);
    *at = v->next;
    q->bytes -= v->bytes;
    postbag__free(v);
}

const struct queued_value *postbag__value_queue_first(struct value_queue *q)
{
    if (q->taken == NULL)
        q->taken = take_incoming(q);
    return q->taken;
}

unsigned postbag__value_queue_replace(struct value_queue *q)
{
    struct queued_value *v = take_incoming(q);
    unsigned count = 0;

    while (v != NULL) {
        struct queued_value **at = &q->taken;

        while (*at != NULL)
            if (v->frame.retain && (*at)->frame.retain &&
                strcmp(v->frame.topic, (*at)->frame.topic) == 0) {
                remove_at(q, at);
                count++;
            } else {
                at = &(*at)->next;
            }
        *at = v;
        v = v->next;
        (*at)->next = NULL;
    }
    return count;
}

void postbag__value_queue_remove(struct value_queue *q)
{
    remove_at(q, &q->taken);
}
