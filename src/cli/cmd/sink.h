/* SPDX-License-Identifier: MIT */
/*
 * A transport and a port for benchmarks.  The transport sends nothing and
 * acknowledges each message at once.  The port is the Linux port with a clock
 * that advances only when the engine waits or the caller sets now_us.  Not
 * thread-safe.
 */
#ifndef POSTBAG_CLI_SINK_H
#define POSTBAG_CLI_SINK_H

#include "postbag/port.h"
#include "postbag/transport.h"

struct sink {
    struct postbag_transport transport;
    struct postbag_port port;
    const struct postbag_transport_events *up;
    int64_t now_us; /* each wait adds a millisecond */
    int is_offline; /* if set, connecting fails */
};

void sink_init(struct sink *s);

#endif
