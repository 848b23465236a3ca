/* SPDX-License-Identifier: MIT */
/* The port and the mock transport of the programs in this folder. */
#ifndef COMPAT_FIRMWARE_H
#define COMPAT_FIRMWARE_H

#include <postbag/port.h>
#include <postbag/transport.h>

/* Bytes behind a struct that has a struct_size.  The library must neither use
 * nor change them, however much the struct has grown since. */
enum { GUARD_BYTES = 256, GUARD = 0xa5 };

/* One thread.  Time passes only in wait(). */
const struct postbag_port *own_port(int64_t free_bytes);

/* Connects at once, acknowledges everything and prints what it is sent. */
struct mock_transport {
    struct postbag_transport base;
    const struct postbag_transport_events *events;
    uint32_t generation;
    int is_subscribed, is_destroyed;
};

void mock_transport_init(struct mock_transport *t);

#endif
