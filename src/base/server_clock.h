/* SPDX-License-Identifier: MIT */
/*
 * A lower bound on the time that the server's clock shows.  The sender learns it
 * from receipts.  The inbox uses it for the deadlines of commands while the
 * gateway's own clock is in doubt.  It is kept only in RAM.
 */
#ifndef POSTBAG_SRC_SERVER_CLOCK_H
#define POSTBAG_SRC_SERVER_CLOCK_H

#include <stdatomic.h>
#include <stdint.h>

#include "postbag/port.h"

/* Start with all zeros. */
struct server_clock {
    /* The server's clock is at least this many seconds ahead of a slightly slowed
     * time since boot, or 0 if that is unknown.  The unit is coarse because some
     * CPUs have no 64-bit atomics. */
    atomic_uint ahead_s;
    int64_t set_ms; /* the time since boot at which ahead_s was stored */
};

/* Records that the server's clock showed server_ms at some moment between two times
 * since boot.  It ignores a time that no set clock shows.  Only the engine's thread
 * may call this. */
void postbag__server_clock_note(struct server_clock *c, int64_t server_ms,
    int64_t asked_ms, int64_t heard_ms);
/* Returns a time that the server's clock has reached at the time since boot mono_ms,
 * or 0 if none is known.  Any thread may call this. */
int64_t postbag__server_clock_ms(struct server_clock *c, int64_t mono_ms);

/* Returns 1 if the gateway's wall clock is unset, or known to be unsynchronized.
 * Any other clock is believed, because the server's may be the wrong one. */
int postbag__needs_server_clock(const struct postbag_port *port);

#endif
