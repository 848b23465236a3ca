/* SPDX-License-Identifier: MIT */
#include "bridge/direct.h"

#include <stdio.h>

#include "base/mem.h"
#include "bridge/frame.h"

enum { QUEUE_BYTES = 1024 * 1024 };

struct direct_message {
    struct direct_message *next;
    struct postbag_frame frame;
    size_t bytes;
    char extra[MARK_BYTES];
};

int direct_add(struct direct *d, const struct postbag_frame *f,
    const struct postbag_property *extra)
{
    size_t bytes = sizeof(struct direct_message) + postbag__frame_bytes(f);
    struct direct_message *m = postbag__alloc(bytes);

    if (m == NULL)
        return POSTBAG_ENOMEM;
    struct postbag_property *spare = postbag__frame_copy(&m->frame, m + 1, f);
    if (extra != NULL) {
        (void)snprintf(m->extra, sizeof(m->extra), "%s", extra->value);
        *spare = (struct postbag_property){extra->name, m->extra};
        m->frame.property_count++;
    }
    m->bytes = bytes;
    lock_take(&d->lock);
    int err = !d->is_open               ? POSTBAG_ELINK
              : d->bytes >= QUEUE_BYTES ? POSTBAG_EFULL
                                        : POSTBAG_OK;
    if (err == POSTBAG_OK) {
        *(d->first == NULL ? &d->first : &d->last->next) = m;
        d->last = m;
        d->bytes += bytes;
    } else {
        postbag__free(m);
    }
    lock_give(&d->lock);
    return err;
}

/* Frees the oldest queued message.  The caller holds d->lock. */
static void drop_first(struct direct *d)
{
    struct direct_message *m = d->first;

    d->first = m->next;
    d->bytes -= m->bytes;
    postbag__free(m);
}

int direct_set_open(struct direct *d, int is_open)
{
    int dropped = 0;

    lock_take(&d->lock);
    d->is_open = is_open;
    for (; !is_open && d->first != NULL; drop_first(d))
        dropped += !d->first->frame.retain;
    lock_give(&d->lock);
    return dropped;
}

void direct_settled(struct direct *d, uint32_t token)
{
    d->in_flight &= ~(1u << (token - DIRECT_TOKEN) % DIRECT_WINDOW);
}

int direct_send(struct direct *d, struct postbag_transport *t, unsigned window)
{
    int err = POSTBAG_OK;

    lock_take(&d->lock);
    for (unsigned i = 0; i < window && d->first != NULL && err == POSTBAG_OK;
         i++) {
        const struct postbag_frame *f = &d->first->frame;

        if ((atomic_fetch_or(&d->in_flight, 1u << i) & 1u << i) != 0)
            continue;
        lock_give(&d->lock);
        err = t->ops->send(
            t, f, (f->retain ? DIRECT_STATE_TOKEN : DIRECT_TOKEN) + i);
        lock_take(&d->lock);
        if (err != POSTBAG_OK)
            direct_settled(d, DIRECT_TOKEN + i);
        /* The only retained messages in this queue are our own reports on whether
         * the link is up.  If the transport rejects such a report, drop it without
         * an error.  The caller would take EINVAL to mean that a forwarded message
         * was lost. */
        if (err == POSTBAG_EINVAL && f->retain)
            err = POSTBAG_OK;
        if (err == POSTBAG_OK || err == POSTBAG_EINVAL)
            drop_first(d);
    }
    lock_give(&d->lock);
    return err;
}
