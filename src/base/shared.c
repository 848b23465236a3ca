/* SPDX-License-Identifier: MIT */
/* See shared.h.  s->durable has only the low 32 bits of the newest seq that is
 * known to be on disk.  So seqs are compared with it modulo 2^32.  After
 * postbag__start_durable, s->durable only moves forward. */
#include "base/shared.h"

static int is_ahead(uint32_t a, uint32_t b)
{
    return a != b && a - b < 0x80000000u;
}

void postbag__start_durable(struct shared *s, int64_t seq)
{
    atomic_store(&s->durable, (unsigned)((uint64_t)seq & 0xffffffffu));
}

void postbag__note_durable(struct shared *s, int64_t seq)
{
    unsigned mine = (unsigned)((uint64_t)seq & 0xffffffffu);
    unsigned seen = atomic_load(&s->durable);

    while (is_ahead(mine, seen) &&
           !atomic_compare_exchange_weak(&s->durable, &seen, mine))
        ;
}

int postbag__is_durable(struct shared *s, int64_t seq)
{
    unsigned mine = (unsigned)((uint64_t)seq & 0xffffffffu);

    return !is_ahead(mine, atomic_load(&s->durable));
}

void postbag__note_full(struct shared *s)
{
    if (s == NULL)
        return;
    atomic_store(&s->is_full, 1);
    if (s->wake != NULL)
        s->port->wake(s->port->ctx, s->wake);
}

void postbag__note_wal_gap(struct shared *s)
{
    if (atomic_exchange(&s->has_wal_gap, 1) == 0 && s->wake != NULL)
        s->port->wake(s->port->ctx, s->wake);
}

unsigned postbag__shared_traits(const struct shared *s)
{
    return s == NULL ? 0 : s->traits;
}

int postbag__gate_enter(struct shared *s, uint32_t wait_ms)
{
    int64_t until;

    if (s == NULL || s->gate == NULL)
        return POSTBAG_OK;
    until = s->port->mono_us(s->port->ctx) + (int64_t)wait_ms * 1000;
    return s->port->gate_enter(s->port->ctx, s->gate, until);
}

void postbag__gate_leave(struct shared *s)
{
    if (s != NULL && s->gate != NULL)
        s->port->gate_leave(s->port->ctx, s->gate);
}

int postbag__lobby_enter(struct shared *s, int64_t until_us)
{
    if (s == NULL || s->lobby == NULL)
        return POSTBAG_OK;
    const struct postbag_port *port = s->port;
    int err = port->gate_enter(port->ctx, s->lobby, until_us);
    if (err != POSTBAG_OK)
        return err;
    err = port->gate_enter(port->ctx, s->gate, until_us);
    if (err != POSTBAG_OK)
        port->gate_leave(port->ctx, s->lobby);
    return err;
}

unsigned postbag__lobby_ticket(struct shared *s)
{
    if (s == NULL || s->lobby == NULL)
        return 0;
    unsigned ticket = 2 * ++s->tickets + 1; /* is never 0 */
    s->ticket = ticket;
    return ticket;
}

void postbag__lobby_leave(struct shared *s, unsigned ticket)
{
    if (s == NULL || s->lobby == NULL ||
        (ticket != 0 &&
            !atomic_compare_exchange_strong(&s->ticket, &ticket, 0)))
        return;
    s->port->gate_leave(s->port->ctx, s->gate);
    s->port->gate_leave(s->port->ctx, s->lobby);
}
