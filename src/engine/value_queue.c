/* SPDX-License-Identifier: MIT */
/* See value_queue.h. */
#include "engine/value_queue.h"

#include <assert.h>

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

const struct queued_value *postbag__value_queue_first(struct value_queue *q)
{
    struct queued_value *v =
        q->taken == NULL ? atomic_exchange(&q->incoming, NULL) : NULL;

    while (v != NULL) {
        struct queued_value *older = v->next;

        v->next = q->taken;
        q->taken = v;
        v = older;
    }
    return q->taken;
}

void postbag__value_queue_remove(struct value_queue *q)
{
    struct queued_value *v = q->taken;

    assert(v != NULL);
    q->taken = v->next;
    q->bytes -= v->bytes;
    postbag__free(v);
}
