/* SPDX-License-Identifier: MIT */
/* The engine and the log, as forwarding uses them.  Forwarding outlives a
 * restart of the engine, so it reaches the engine only through here.  Any
 * thread; the lock is the innermost. */
#ifndef POSTBAG_SRC_BRIDGE_HOST_H
#define POSTBAG_SRC_BRIDGE_HOST_H

#include "base/log.h"
#include "base/meter.h"
#include "bridge/lock.h"

struct host {
    const struct postbag_port *port;
    struct log log;
    struct lock lock;
    struct postbag *engine; /* NULL while it restarts */
    /* a restarting engine's lease counts as held until then */
    int64_t assume_lease_until_ms;
    int unreported[METER_PROBLEMS]; /* counted while there was no engine */
    int blocked; /* the value of the problem forwards_blocked */
};

static inline int64_t host_us(const struct host *h)
{
    return h->port->mono_us(h->port->ctx);
}

static inline int64_t host_ms(const struct host *h)
{
    return host_us(h) / 1000;
}

/* Before the engine stops for a restart. */
void host_expect_restart(struct host *h);
/* Sets the engine.  Pass NULL before the engine is closed. */
void host_set_engine(struct host *h, struct postbag *engine);

/* Only the relay that sends may forward. */
int host_has_lease(struct host *h);
void host_wake(struct host *h);
void host_count(struct host *h, enum postbag_problem_id id, int change);
/* *is_blocked is the caller's own record of what it has reported. */
void host_set_blocked(struct host *h, int *is_blocked, int value);

/* `log_name` is the line's prefix, such as "forward site". */
__attribute__((format(printf, 4, 5))) void host_log(const struct host *h,
    int level, const char *log_name, const char *format, ...);

/* The same cause is logged once in ten minutes.  Start with zeros. */
struct throttle {
    uint64_t cause;
    struct log_limit limit;
};
int throttle_allows(
    const struct host *h, struct throttle *t, const char *cause);

#endif
