/* SPDX-License-Identifier: MIT */
/*
 * Workarounds for Paho's keep alive, which is fixed for a connection.
 *
 * A PINGREQ waits behind a large PUBLISH, and Paho 1.3.12 to 1.3.16 ends the
 * connection although the bytes move.  So may the broker, also while a PINGRESP
 * waits behind a download.  Unless the user or the broker has chosen the keep
 * alive, the next connection gets a longer one.
 */
#include "workarounds.h"

enum {
    SHIFT_STEP = 2,
    /* The keep alive doubles at most four times, from 60 s to 960 s.  Every broker
     * profile allows that. */
    SHIFT_MAX = 4,
    SLOW_TRIP_MS = 3000,
    /* Other bytes, queued or resent, that may be ahead of a message on the link. */
    AHEAD_BYTES = 12000,
    /* The bytes that a 2 kbit/s link carries in 1.5 s.  A transfer may last 1.5
     * times the keep alive, so this is its budget per second of keep alive. */
    BYTES_PER_SECOND = 375
};

unsigned postbag__paho_keepalive_can_grow(const struct paho *t)
{
    const struct server *s = &t->servers.list[t->server];
    return !s->is_keepalive_fixed && s->keepalive_shift < SHIFT_MAX;
}

/* Chooses the next connection's keep alive.  It grows if it was too short for a
 * transfer.  It also grows once on any slow link, where a ping can wait behind the
 * bytes of another connection. */
void postbag__paho_keepalive_plan(
    struct paho *t, unsigned has_backlog, unsigned was_short)
{
    struct server *s = &t->servers.list[t->server];
    if (!has_backlog && !t->needs_keepalive)
        s->keepalive_shift = 0;
    if (postbag__paho_keepalive_can_grow(t) &&
        (was_short || t->needs_keepalive ||
            (s->keepalive_shift == 0 && t->first_trip_ms >= SLOW_TRIP_MS)))
        s->keepalive_shift += SHIFT_STEP;
}

unsigned postbag__paho_keepalive_is_short(const struct paho *t, size_t bytes)
{
    return bytes + AHEAD_BYTES > (size_t)t->keepalive_s * BYTES_PER_SECOND &&
           t->first_trip_ms >= SLOW_TRIP_MS &&
           postbag__paho_keepalive_can_grow(t);
}

/* Adopts the broker's keep alive for later connections if it is shorter than ours,
 * and then returns 1.  Up to 1.3.13, Paho ignores Server Keep Alive, so the broker
 * would drop an idle connection (Paho issue 1421). */
unsigned postbag__paho_adopt_keepalive(struct paho *t, uint32_t seconds)
{
    struct server *s = &t->servers.list[t->server];
    if (seconds == 0 || seconds >= t->keepalive_s)
        return 0;
    s->keepalive_s = seconds;
    s->keepalive_shift = 0;
    s->is_keepalive_fixed = 1;
    return 1;
}
