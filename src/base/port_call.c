/* SPDX-License-Identifier: MIT */
/* See port_call.h. */
#include "base/port_call.h"

#include <errno.h>

#include "base/error.h"

int postbag__boot_id(
    const struct postbag_port *port, uint8_t out[16], struct postbag_fault *why)
{
    errno = 0;
    int err = port->boot_id(port->ctx, out);

    if (err == POSTBAG_OK)
        return err;
    return postbag__fail_file(why, err, "cannot read the boot id",
        errno == EMFILE || errno == ENFILE
            ? "no file can be opened"
            : "on Linux, it is /proc/sys/kernel/random/boot_id, which systemd's"
              " ProcSubset=pid hides",
        errno);
}

int postbag__wake_new(const struct postbag_port *port,
    struct postbag_wake **out, struct postbag_fault *why)
{
    errno = 0;
    int err = port->wake_new(port->ctx, out);

    if (err == POSTBAG_OK)
        return err;
    return postbag__fail_file(why, err, "cannot create an event to wait on",
        "the port's wake_new failed", errno);
}
