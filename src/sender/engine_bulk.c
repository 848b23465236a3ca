/* SPDX-License-Identifier: MIT */
/*
 * The window for bulk opens and closes.  It has no deadline of its
 * own: each step looks before it sends, and there is one every poll_ms, so a
 * wall clock that jumps leaves nothing to plan anew.  Engine thread.
 */
#include "engine/engine.h"

void postbag__engine_follow_schedule(struct engine *e, int64_t now_us)
{
    struct meter *m = &e->shared.meter;
    int waits = !postbag__schedule_is_open(
        &e->schedule, now_us, e->port->wall_ms(e->port->ctx));
    int starts_in_window =
        !waits && !e->schedule.is_always && m->bulk_began_s == 0;

    if (waits == e->sender.bulk_waits && !starts_in_window)
        return;
    e->sender.bulk_waits = waits;
    e->sender.must_look = 1; /* which held rows are due */
    m->bulk_waits = (unsigned)waits;
    if (!waits) /* rounded up: 0 is never */
        m->bulk_began_s = (uint32_t)(now_us / 1000000) + 1;
    postbag__log(&e->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
        "the window for bulk is %s", waits ? "closed" : "open");
}
