/* SPDX-License-Identifier: MIT */
/* See pauses.h. */
#include "sender/pauses.h"

#include "base/log.h"
#include "base/meter.h"
#include "outbox/outbox_store.h"

int postbag__pauses_refresh(struct pauses *p)
{
    int is_paused = postbag__outbox_is_paused(&p->ctx->dest);

    p->may_be_paused = is_paused != 0;
    if (is_paused < 0)
        return is_paused;
    if (is_paused != p->is_paused)
        postbag__log(p->ctx->log, POSTBAG_LOG_NOTICE, POSTBAG_OK, "%s",
            is_paused ? "paused: nothing is sent until postbag resume"
                      : "resumed");
    p->is_paused = is_paused;
    return POSTBAG_OK;
}

int postbag__pauses_follow_schedule(struct pauses *p, int64_t now_us)
{
    struct meter *m = &p->ctx->shared->meter;
    int waits = !postbag__schedule_is_open(
        &p->schedule, now_us, sender_wall_ms(p->ctx));
    int starts_in_window =
        !waits && !p->schedule.is_always && m->bulk_began_s == 0;

    if (waits == p->bulk_waits && !starts_in_window)
        return 0;
    p->bulk_waits = waits;
    m->bulk_waits = (unsigned)waits;
    if (!waits) /* add 1, because a bulk_began_s of 0 means "never" */
        m->bulk_began_s = (uint32_t)(now_us / 1000000) + 1;
    postbag__log(p->ctx->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
        "the bulk window is %s", waits ? "closed" : "open");
    return 1;
}
