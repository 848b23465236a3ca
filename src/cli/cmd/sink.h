/* SPDX-License-Identifier: MIT */
/* A fake transport and port (the interface to the operating system) for
 * benchmarks.  The transport sends nothing and acknowledges each message at
 * once.  The port is the Linux port with a simulated clock, which advances only
 * when the engine waits or the caller sets now_us.  Not thread-safe. */
#ifndef POSTBAG_CLI_SINK_H
#define POSTBAG_CLI_SINK_H

#include "postbag/port.h"
#include "postbag/transport.h"

struct sink {
    struct postbag_transport transport;
    struct postbag_port port;
    const struct postbag_transport_events *up;
    int64_t now_us; /* the simulated clock; each wait adds 1 ms */
    int is_offline; /* if set, connecting fails */
};

void sink_init(struct sink *s);

#endif
