/* SPDX-License-Identifier: MIT */
/* See when.h.  Times are parsed by hand, more strictly than strptime would do it:
 * stray blanks, missing digits and dates such as 31 February are rejected. */
#include "common/when.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/timex.h>

#include "base/rfc3339.h"
#include "postbag/linux.h"
#include "postbag/port.h"

int when_read(const char *text, int64_t *ms)
{
    enum { DATE_LEN = 10 };
    size_t len = strlen(text);
    char *full;

    if (len < DATE_LEN ||
        asprintf(&full, "%s%s", text, len == DATE_LEN ? "T00:00:00Z" : "") < 0)
        return -1;
    /* `date --rfc-3339` writes a space instead of the T. */
    if (full[DATE_LEN] == ' ')
        full[DATE_LEN] = 'T';
    int is_read =
        postbag__rfc3339_is_valid(full) && postbag__iso8601_read(full, ms);

    free(full);
    return is_read ? 0 : -1;
}

/* ---- the clocks -------------------------------------------------------- */

int64_t when_wall_ms(void)
{
    const struct postbag_port *port = postbag_linux_port();

    return port->wall_ms(port->ctx);
}

int64_t when_boot_us(void)
{
    const struct postbag_port *port = postbag_linux_port();

    return port->mono_us(port->ctx);
}

int64_t when_boot_ms(void)
{
    return when_boot_us() / 1000;
}

int when_is_set(void)
{
    return when_wall_ms() >= POSTBAG_CLOCK_IS_SET_MS;
}

int when_is_synchronized(void)
{
    const struct postbag_port *port = postbag_linux_port();
    struct timex state = {0};

    /* is_clock_unsynced also returns 0 if it cannot read the kernel's clock
     * state.  So first check with adjtimex that the state is readable. */
    return adjtimex(&state) >= 0 && !port->is_clock_unsynced(port->ctx);
}
