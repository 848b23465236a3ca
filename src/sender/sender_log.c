/* SPDX-License-Identifier: MIT */
/*
 * What became of messages that no broker has: dead, dropped, damaged.
 * In the log, many at once.  Engine thread.
 */
#include "sender/sender.h"

enum { TELL_US = 10 * 1000000 };

/* The first at once, then what came together in ten seconds.  Not with code
 * EREFUSED, which is that of a broker that refuses us. */
static void tell_dead(struct sender *s, int64_t now_us)
{
    if ((s->newly_dead == 0 && s->overflowed == 0) || now_us < s->dead_us)
        return;
    if (s->newly_dead == 1)
        postbag__log(s->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "1 message is dead: %s; see postbag dead ls", s->last_dead);
    else if (s->newly_dead != 0)
        postbag__log(s->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "%lu messages are dead, the last one: %s; see postbag dead ls",
            (unsigned long)s->newly_dead, s->last_dead);
    if (s->overflowed != 0)
        postbag__log(s->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "dead messages dropped to make room: %lu, see outbox_lost",
            (unsigned long)s->overflowed);
    s->newly_dead = 0;
    s->overflowed = 0;
    s->dead_us = now_us + TELL_US;
}

/* Likewise; they asked for it, so this is no warning. */
static void tell_over(struct sender *s, int64_t now_us)
{
    if (s->newly_over == 0 || now_us < s->over_us)
        return;
    postbag__log(s->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
        "dropped, since their ttl_ms was over: %lu, see outbox_lost",
        (unsigned long)s->newly_over);
    s->newly_over = 0;
    s->over_us = now_us + TELL_US;
}

/* Each is named in outbox_lost. */
static void tell_damaged(struct sender *s)
{
    if (s->newly_damaged != 0)
        postbag__log(s->log, POSTBAG_LOG_ERROR, POSTBAG_ECORRUPT,
            "dropped, since they are damaged in the database: %lu messages,"
            " see outbox_lost; run postbag doctor",
            (unsigned long)s->newly_damaged);
    s->newly_damaged = 0;
}

int64_t postbag__sender_log_deadline(const struct sender *s)
{
    int64_t at =
        s->newly_dead != 0 || s->overflowed != 0 ? s->dead_us : INT64_MAX;

    return s->newly_over != 0 && s->over_us < at ? s->over_us : at;
}

void postbag__sender_log_losses(struct sender *s, int64_t now_us, int is_final)
{
    if (is_final)
        s->dead_us = s->over_us = 0;
    tell_dead(s, now_us);
    tell_over(s, now_us);
    tell_damaged(s);
}
