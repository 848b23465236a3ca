/* SPDX-License-Identifier: MIT */
/* See unconfirmed.h. */
#include "sender/receipts/unconfirmed.h"

#include <string.h>

#include "base/lesser.h"
#include "base/mem.h"

enum { FIRST_SIZE = 64 };

static void summarize(struct unconfirmed_list *u, const struct receipt *row)
{
    struct lane_receipts *lane = &u->lanes[row->lane];

    u->unsaved += row->state >= RECEIPT_DONE || row->has_unsaved_attempt;
    if (row->state >= RECEIPT_DONE)
        return;
    lane->all += row->weight;
    lane->bytes += row->bytes;
    if (row->state == RECEIPT_LOST)
        lane->lost += row->weight;
    if (row->state == RECEIPT_MISSING && (row->resends > 0 || row->is_waiting))
        lane->resting += row->weight;
    if (row->state == RECEIPT_SENT && !row->is_asked)
        lane->unasked += row->weight;
    if (row->state <= RECEIPT_MISSING && row->due_us < u->due_us)
        u->due_us = row->due_us;
    if (row->asked_us != 0 && (u->asked_us == 0 || row->asked_us < u->asked_us))
        u->asked_us = row->asked_us;
    if (row->is_owed)
        return;
    lane->in_log++;
    if (row->seq < lane->oldest)
        lane->oldest = row->seq;
}

void postbag__unconfirmed_update(struct unconfirmed_list *u)
{
    size_t kept = 0;

    for (int i = 0; i < POSTBAG__LANES; i++)
        u->lanes[i] = (struct lane_receipts){.oldest = INT64_MAX};
    u->due_us = INT64_MAX;
    u->asked_us = 0;
    u->unsaved = 0;
    for (size_t i = 0; i < u->count; i++) {
        if (u->rows[i].state == RECEIPT_DONE && !u->rows[i].is_owed)
            continue;
        summarize(u, &u->rows[i]);
        u->rows[kept++] = u->rows[i];
    }
    u->count = kept;
}

int postbag__unconfirmed_reserve(struct unconfirmed_list *u)
{
    size_t size = u->size == 0 ? FIRST_SIZE : 2 * u->size;
    struct receipt *rows;

    if (u->count < u->size)
        return POSTBAG_OK;
    rows = postbag__resize(u->rows, size * sizeof(*rows));
    if (rows == NULL)
        return POSTBAG_ENOMEM;
    u->rows = rows;
    u->size = size;
    return POSTBAG_OK;
}

size_t postbag__unconfirmed_seek(const struct unconfirmed_list *u, int64_t seq)
{
    size_t low = 0;
    size_t high = u->count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (u->rows[middle].seq < seq)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static int is_in_chain(const struct receipt *row, int lane, uint32_t chain)
{
    return row->chain == chain && row->lane == lane &&
           row->state < RECEIPT_DONE;
}

struct receipt *postbag__unconfirmed_before(
    const struct unconfirmed_list *u, int64_t seq, int lane, uint32_t chain)
{
    for (size_t i = chain == 0 ? 0 : postbag__unconfirmed_seek(u, seq); i > 0;)
        if (is_in_chain(&u->rows[--i], lane, chain))
            return &u->rows[i];
    return NULL;
}

struct receipt *postbag__unconfirmed_after(
    const struct unconfirmed_list *u, const struct receipt *row)
{
    for (size_t i = (size_t)(row - u->rows) + 1;
         row->chain != 0 && i < u->count; i++)
        if (is_in_chain(&u->rows[i], row->lane, row->chain))
            return &u->rows[i];
    return NULL;
}

void postbag__unconfirmed_add(
    struct unconfirmed_list *u, const struct receipt *row)
{
    size_t at = postbag__unconfirmed_seek(u, row->seq);

    if (row->state != RECEIPT_DONE)
        u->newest = greater(u->newest, row->seq);
    if (at < u->count && u->rows[at].seq == row->seq) {
        u->rows[at] = *row;
        postbag__unconfirmed_update(u);
        return;
    }
    memmove(&u->rows[at + 1], &u->rows[at], (u->count - at) * sizeof(*row));
    u->rows[at] = *row;
    u->count++;
    summarize(u, row);
}
