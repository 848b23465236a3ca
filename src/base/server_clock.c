/* SPDX-License-Identifier: MIT */
/* See server_clock.h. */
#include "base/server_clock.h"

#include <assert.h>

#include "base/abi.h"

/* No crystal is 200 ppm fast, so this clock never gains on the server's. */
static int64_t slowed(int64_t mono_ms)
{
    return mono_ms - mono_ms / 5000;
}

int64_t postbag__server_clock_ms(struct server_clock *c, int64_t mono_ms)
{
    int64_t ahead_s = atomic_load(&c->ahead_s);

    return ahead_s == 0 ? 0 : ahead_s * 1000 + slowed(mono_ms);
}

/* A delayed answer proves less than an earlier one, so the better bound stays.  But
 * if the bound had passed server_ms before the question was asked, the server's
 * clock has stepped back. */
void postbag__server_clock_note(struct server_clock *c, int64_t server_ms,
    int64_t asked_ms, int64_t heard_ms)
{
    assert(asked_ms <= heard_ms);
    if (server_ms < POSTBAG_CLOCK_IS_SET_MS || server_ms / 1000 > UINT32_MAX)
        return;
    int is_better = postbag__server_clock_ms(c, heard_ms) < server_ms;
    int is_refuted = asked_ms >= c->set_ms &&
                     postbag__server_clock_ms(c, asked_ms) > server_ms;

    if (is_better || is_refuted) {
        c->ahead_s = (unsigned)((server_ms - slowed(heard_ms)) / 1000);
        c->set_ms = heard_ms;
    }
}

int postbag__needs_server_clock(const struct postbag_port *port)
{
    return port->wall_ms(port->ctx) < POSTBAG_CLOCK_IS_SET_MS ||
           (POSTBAG__PORT_HAS(port, is_clock_unsynced) &&
               port->is_clock_unsynced(port->ctx));
}
