/* SPDX-License-Identifier: MIT */
/* See write_failures.h. */
#include "outbox/write_failures.h"

/* Begins must fail for this long, so that a backup or a migration is no problem. */
enum { LOCKED_S = 120 };

/* The result is never 0, which stands for no time. */
static unsigned now_s(const struct shared *s)
{
    return (unsigned)(s->port->mono_us(s->port->ctx) / 1000000) + 1;
}

static void raise_problem(struct shared *s, struct meter_problem *p)
{
    s->has_committed = 0;
    p->last_s = now_s(s);
    if (atomic_exchange(&p->count, 1) == 0 && s->wake != NULL)
        s->port->wake(s->port->ctx, s->wake);
}

void postbag__failures_note_begin(
    struct shared *s, atomic_uint *since_s, int err)
{
    if (s == NULL)
        return;
    unsigned since = *since_s;
    int is_long = since != 0 && now_s(s) - since >= LOCKED_S;

    if (err == POSTBAG_EBUSY && since == 0)
        *since_s = now_s(s);
    if (err == POSTBAG_EBUSY && is_long)
        raise_problem(s, &s->meter.transactions_locked);
    if (err == POSTBAG_OK && since != 0)
        *since_s = 0;
    if (err == POSTBAG_OK && is_long)
        s->meter.transactions_locked.count = 0;
}

void postbag__failures_note_damage(struct shared *s)
{
    if (s != NULL)
        raise_problem(s, &s->meter.transactions_damaged);
}

void postbag__failures_note_commit(struct shared *s)
{
    if (s != NULL)
        s->has_committed = 1;
}

/* A commit does not end a problem at once, because it may have used other tables.
 * Without one, the problem must outlast the pauses of a firmware that seldom
 * writes. */
void postbag__failures_expire(struct shared *s, int64_t now_us)
{
    struct meter_problem *both[] = {
        &s->meter.transactions_damaged, &s->meter.transactions_locked};
    int64_t span_s =
        s->has_committed ? POSTBAG_PROBLEM_RECENT_S : POSTBAG_LOSS_RECENT_S;

    for (size_t i = 0; i < 2; i++)
        if (both[i]->count != 0 && now_us / 1000000 - both[i]->last_s >= span_s)
            both[i]->count = 0;
}
