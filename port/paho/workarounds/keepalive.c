/* SPDX-License-Identifier: MIT */
/*
 * Chooses the keep alive for each connection, so that a large message on a slow
 * link does not end the connection.
 *
 * A ping can be delayed in two ways while data is still flowing:
 * - Our PINGREQ waits behind a large PUBLISH.  Paho 1.3.12 to 1.3.16 then ends the
 *   connection, and the broker may do so too.
 * - The broker's PINGRESP waits behind a large incoming message, which can end the
 *   connection too.
 *
 * Paho cannot change the keep alive during a connection.  So the next connection
 * gets a longer one, unless the user or the broker has chosen the value.
 */
#include "workarounds.h"

enum {
    SHIFT_STEP = 2,
    /* The keep alive doubles at most four times, from 60 s to 960 s.  Every broker
     * profile allows 960 s. */
    SHIFT_MAX = 4,
    REFUSALS_MAX = 3,
    SLOW_TRIP_MS = 3000,
    /* How many queued or resent bytes we assume to be ahead of a message on the
     * link. */
    AHEAD_BYTES = 12000,
    /* Multiply the keep alive in seconds by this number to get the size of the
     * largest safe transfer.  We assume a 2 kbit/s link (250 bytes per second), and
     * that a transfer may last 1.5 times the keep alive. */
    BYTES_PER_SECOND = 375
};

unsigned postbag__paho_keepalive_can_grow(const struct paho *t)
{
    const struct server *s = &t->servers.list[t->server];
    return !s->is_keepalive_fixed && s->keepalive_shift < SHIFT_MAX;
}

/* Chooses the next connection's keep alive.  The keep alive is lengthened if the
 * last one was too short for a transfer.
 *
 * On a slow link, a ping can also be stuck behind the traffic of another
 * connection.  So on such a link the keep alive is lengthened as a precaution,
 * unless it is already above its original value. */
void postbag__paho_keepalive_plan(
    struct paho *t, unsigned has_backlog, unsigned was_short)
{
    struct server *s = &t->servers.list[t->server];
    if (s->keepalive_shift >= s->refused_shift)
        s->keepalive_refusals = 0;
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

/* If the broker's keep alive is shorter than ours, adopts it for later connections
 * and returns 1.  Paho up to 1.3.13 ignores the property Server Keep Alive (Paho
 * issue 1421).  Without this function, Paho would ping too rarely, and the broker
 * would drop an idle connection. */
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

/* From 1.3.14 on, Paho also obeys a longer Server Keep Alive, and sends no pings if
 * that is 0.  path.c must not take the longer silence for a stall. */
void postbag__paho_keepalive_granted(struct paho *t, uint32_t seconds)
{
    if (seconds == 0)
        seconds = UINT16_MAX;
    if (seconds > t->keepalive_s &&
        strverscmp(postbag_paho_version(NULL), "1.3.14") >= 0)
        t->keepalive_s = seconds;
}

/* MQTT 3.1.1 has no code for a keep alive that is too long, so any refusal could
 * mean that.  The next attempt therefore has the original value.  But an outage or an
 * expired password must not pin it, so it may grow again unless the refusal recurs. */
void postbag__paho_keepalive_refused(struct paho *t, unsigned is_likely)
{
    struct server *s = &t->servers.list[t->server];
    if (s->keepalive_shift == 0)
        return;
    s->refused_shift = s->keepalive_shift;
    s->keepalive_shift = 0;
    s->is_keepalive_fixed =
        is_likely || ++s->keepalive_refusals >= REFUSALS_MAX;
}
