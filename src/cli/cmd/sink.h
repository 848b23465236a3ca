/* SPDX-License-Identifier: MIT */
/*
 * An engine's world for measurements: a transport that acknowledges each
 * message at once and sends nothing, and the Linux port with a clock that moves
 * only when the engine waits, or it is told to.  One thread.
 */
#ifndef POSTBAG_CLI_SINK_H
#define POSTBAG_CLI_SINK_H

#include "postbag/port.h"
#include "postbag/transport.h"

struct sink {
    struct postbag_transport transport;
    struct postbag_port port;
    const struct postbag_transport_events *up;
    int64_t now_us; /* a step adds a millisecond */
    int is_offline; /* it refuses to connect */
};

void sink_init(struct sink *s);

#endif
