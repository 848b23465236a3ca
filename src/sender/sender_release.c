/* SPDX-License-Identifier: MIT */
/*
 * While the link is down, the destination paused or the window for
 * bulk closed, rows may be dropped that were reserved and not sent, so the
 * reservation is lowered to what was sent.
 */
#include "sender/sender.h"

int postbag__sender_rests(const struct sender *s, const struct lane *l)
{
    if (s->bulk_waits && l == &s->lanes[0])
        return 1;
    return s->is_idle || (s->is_paused && s->window.used == 0);
}

static int has_spare(const struct sender *s, const struct lane *l)
{
    return l->sent_hi > l->begun && postbag__sender_rests(s, l);
}

static int lower(struct sender *s)
{
    int err = postbag__lease_begin(s->lease, DB_NORMAL);

    if (err != POSTBAG_OK)
        return err;
    for (int i = 0; i < POSTBAG__LANES && err == POSTBAG_OK; i++)
        if (has_spare(s, &s->lanes[i]))
            err = postbag__outbox_release(s->outbox, i, s->lanes[i].begun);
    if (err == POSTBAG_OK)
        return postbag__lease_commit(s->lease);
    postbag__lease_rollback(s->lease);
    return err;
}

int postbag__sender_take_back(struct sender *s)
{
    int is_needed = 0;
    int err;

    for (int i = 0; i < POSTBAG__LANES; i++)
        is_needed |= has_spare(s, &s->lanes[i]);
    err = is_needed ? lower(s) : POSTBAG_OK;
    if (err != POSTBAG_OK)
        return err;
    for (int i = 0; i < POSTBAG__LANES; i++)
        if (has_spare(s, &s->lanes[i]))
            s->lanes[i].sent_hi = s->lanes[i].begun;
    return POSTBAG_OK;
}
