/* SPDX-License-Identifier: MIT */
/*
 * The window for bulk opens and closes.  It has no deadline of its
 * own: each step looks before it sends, and there is one every poll_ms, so a
 * wall clock that jumps leaves nothing to plan anew.  Engine thread.
 */
#include "sender/sender.h"

void postbag__sender_follow_schedule(struct sender *s, int64_t now_us)
{
    struct meter *m = &s->shared->meter;
    int waits = !postbag__schedule_is_open(
        &s->schedule, now_us, s->shared->port->wall_ms(s->shared->port->ctx));
    int starts_in_window =
        !waits && !s->schedule.is_always && m->bulk_began_s == 0;

    if (waits == s->bulk_waits && !starts_in_window)
        return;
    s->bulk_waits = waits;
    s->must_look = 1; /* which held rows are due */
    m->bulk_waits = (unsigned)waits;
    if (!waits) /* rounded up: 0 is never */
        m->bulk_began_s = (uint32_t)(now_us / 1000000) + 1;
    postbag__log(s->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
        "the window for bulk is %s", waits ? "closed" : "open");
}
