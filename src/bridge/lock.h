/* SPDX-License-Identifier: MIT */
/* A mutex, built on the gate_* functions of the platform's struct postbag_port. */
#ifndef POSTBAG_SRC_BRIDGE_LOCK_H
#define POSTBAG_SRC_BRIDGE_LOCK_H

#include "postbag/port.h"
#include "postbag/postbag.h"

struct lock {
    const struct postbag_port *port;
    struct postbag_gate *gate;
};

static inline int lock_open(struct lock *l, const struct postbag_port *port)
{
    l->port = port;
    return port->gate_new(port->ctx, &l->gate);
}

static inline void lock_close(struct lock *l)
{
    if (l->gate != NULL)
        l->port->gate_free(l->port->ctx, l->gate);
}

static inline void lock_take(const struct lock *l)
{
    int64_t until_us = 0;

    while (l->port->gate_enter(l->port->ctx, l->gate, until_us) != POSTBAG_OK)
        until_us = l->port->mono_us(l->port->ctx) + INT64_C(3600000000);
}

static inline void lock_give(const struct lock *l)
{
    l->port->gate_leave(l->port->ctx, l->gate);
}

#endif
