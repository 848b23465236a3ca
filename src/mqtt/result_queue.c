/* SPDX-License-Identifier: MIT */
/*
 * Implements the queue of result_queue.h as a ring of cells, without locks.
 *
 * Writes are numbered by a rising position p, and so are reads.  Each cell has a
 * counter `turn`, which says which operation may use the cell next:
 * - If turn is p, the write at position p may proceed.  It sets turn to p + 1.
 * - If turn is p + 1, the read at position p may proceed.  It sets turn to p plus
 *   the queue's size, which is the position of the cell's next write.
 *
 * All counters wrap modulo 2^32.
 */
#include "mqtt/result_queue.h"

#include <string.h>

#include "base/mem.h"

int postbag__result_queue_init(struct result_queue *q, uint32_t room)
{
    uint32_t size = 2;

    while (size < room)
        size *= 2;
    memset(q, 0, sizeof(*q));
    q->cells = postbag__alloc(sizeof(*q->cells) * size);
    if (q->cells == NULL)
        return POSTBAG_ENOMEM;
    q->mask = size - 1;
    for (uint32_t i = 0; i < size; i++)
        atomic_init(&q->cells[i].turn, i);
    atomic_init(&q->tail, 0);
    return POSTBAG_OK;
}

void postbag__result_queue_free(struct result_queue *q)
{
    postbag__free(q->cells);
    q->cells = NULL;
}

int postbag__result_queue_post(
    struct result_queue *q, const struct settled *result)
{
    unsigned at = atomic_load_explicit(&q->tail, memory_order_relaxed);

    for (;;) {
        struct result_queue_cell *cell = &q->cells[at & q->mask];
        unsigned turn = atomic_load_explicit(&cell->turn, memory_order_acquire);

        if (turn == at &&
            atomic_compare_exchange_weak_explicit(&q->tail, &at, at + 1,
                memory_order_relaxed, memory_order_relaxed)) {
            cell->result = *result;
            atomic_store_explicit(&cell->turn, at + 1, memory_order_release);
            return POSTBAG_OK;
        }
        if (turn != at && turn - at >= 0x80000000u)
            return POSTBAG_EAGAIN;
        if (turn != at)
            at = atomic_load_explicit(&q->tail, memory_order_relaxed);
    }
}

int postbag__result_queue_take(struct result_queue *q, struct settled *out)
{
    struct result_queue_cell *cell = &q->cells[q->head & q->mask];
    unsigned turn = atomic_load_explicit(&cell->turn, memory_order_acquire);

    if (turn != q->head + 1)
        return 0;
    *out = cell->result;
    atomic_store_explicit(
        &cell->turn, q->head + q->mask + 1, memory_order_release);
    q->head++;
    return 1;
}
