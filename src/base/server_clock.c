/* SPDX-License-Identifier: MIT */
/* See server_clock.h. */
#include "base/server_clock.h"

#include <assert.h>

#include "base/abi.h"
#include "base/lesser.h"

/* No crystal is 200 ppm off, so it takes this long to gain or lose a millisecond. */
enum { DRIFT_PERIOD_MS = 5000 };
/* A smaller contradiction between two answers is no step of the server's clock. */
enum { NOISE_MS = 100 };

static int64_t slowed(int64_t mono_ms)
{
    return mono_ms - mono_ms / DRIFT_PERIOD_MS;
}

static int64_t hastened(int64_t mono_ms)
{
    return mono_ms + mono_ms / DRIFT_PERIOD_MS;
}

enum clock_state postbag__clock_state(const struct postbag_port *port)
{
    if (port->wall_ms(port->ctx) < POSTBAG_CLOCK_IS_SET_MS ||
        (POSTBAG__PORT_HAS(port, is_clock_unsynced) &&
            port->is_clock_unsynced(port->ctx)))
        return CLOCK_DOUBTED;
    return POSTBAG__PORT_HAS(port, is_clock_presumed) &&
                   port->is_clock_presumed(port->ctx)
               ? CLOCK_PRESUMED
               : CLOCK_TRUSTED;
}

struct time_range postbag__server_clock_range(
    const struct server_clock *c, int64_t mono_ms)
{
    if (c->ahead.earliest_ms == 0)
        return c->ahead;
    return (struct time_range){c->ahead.earliest_ms + slowed(mono_ms),
        c->ahead.latest_ms + hastened(mono_ms)};
}

int64_t postbag__server_clock_sure_for_ms(int64_t slack_ms)
{
    return (CLOCK_TOLERANCE_MS - slack_ms) * DRIFT_PERIOD_MS / 2;
}

static unsigned as_seconds(int64_t ms)
{
    return (unsigned)lesser(greater(ms / 1000, 0), UINT32_MAX);
}

/* A reader may see old and new values together.  It then finds the estimate sure only
 * with the new bounds, since sure_s is stored last. */
static void share_bounds(struct server_clock *c)
{
    c->least_s = as_seconds(c->ahead.earliest_ms);
    c->most_s = as_seconds(c->ahead.latest_ms + 999);
    c->sure_s = as_seconds(postbag__server_clock_sure_for_ms(
        c->ahead.latest_ms - c->ahead.earliest_ms));
}

/* A delayed answer proves less than an earlier one, so the better bounds stay.  But an
 * answer outside them shows that the server's clock has stepped. */
int postbag__server_clock_note(struct server_clock *c, int64_t server_ms,
    int64_t asked_ms, int64_t heard_ms)
{
    assert(asked_ms <= heard_ms);
    if (server_ms < POSTBAG_CLOCK_IS_SET_MS || server_ms / 1000 > UINT32_MAX)
        return 0;
    const struct time_range proven = {
        server_ms - slowed(heard_ms), server_ms - hastened(asked_ms)};
    int has_stepped =
        server_ms >
            postbag__server_clock_range(c, heard_ms).latest_ms + NOISE_MS ||
        (asked_ms >= c->set_ms &&
            server_ms < postbag__server_clock_range(c, asked_ms).earliest_ms -
                            NOISE_MS);

    /* The answer to an older question may be from before a step. */
    if (has_stepped || (proven.latest_ms < c->ahead.latest_ms &&
                           proven.latest_ms + hastened(heard_ms) + NOISE_MS >=
                               c->ahead.earliest_ms + slowed(heard_ms)))
        c->ahead.latest_ms = proven.latest_ms;
    if (has_stepped || proven.earliest_ms > c->ahead.earliest_ms) {
        c->ahead.earliest_ms = proven.earliest_ms;
        c->set_ms = heard_ms;
    }
    share_bounds(c);
    return 1;
}

int64_t postbag__server_clock_ms(struct server_clock *c, int64_t mono_ms)
{
    int64_t least_s = atomic_load(&c->least_s);

    return least_s == 0 ? 0 : least_s * 1000 + slowed(mono_ms);
}

int postbag__server_clock_is_sure(struct server_clock *c, int64_t mono_ms)
{
    return mono_ms / 1000 < (int64_t)atomic_load(&c->sure_s);
}

int postbag__server_clock_is_awaited(struct server_clock *c, int64_t mono_ms)
{
    return c->is_expected && !postbag__server_clock_is_sure(c, mono_ms);
}

int postbag__server_clock_may_have_reached(
    struct server_clock *c, int64_t time_ms, int64_t mono_ms)
{
    int64_t most_s = atomic_load(&c->most_s);

    return most_s == 0 || time_ms <= most_s * 1000 + hastened(mono_ms);
}
