/* SPDX-License-Identifier: MIT */
/* Gives the forwarding code access to the engine and to logging.  Forwarding goes
 * on while the engine restarts, so it must reach the engine only through these
 * functions.  Any thread may call them.  Take host.lock after any other lock. */
#ifndef POSTBAG_SRC_BRIDGE_HOST_H
#define POSTBAG_SRC_BRIDGE_HOST_H

#include "base/log.h"
#include "base/meter.h"
#include "bridge/lock.h"

struct host {
    const struct postbag_port *port;
    struct log log;
    struct lock lock;
    struct postbag *engine; /* NULL while the engine restarts */
    /* Until this time the lease counts as ours, so that forwarding goes on while a
     * restarted engine acquires it again. */
    int64_t assume_lease_until_ms;
    /* Problems that were counted while there was no engine to report them to. */
    int unreported[METER_PROBLEMS];
    int blocked; /* The current value of the metric forwards_blocked. */
};

static inline int64_t host_us(const struct host *h)
{
    return h->port->mono_us(h->port->ctx);
}

static inline int64_t host_ms(const struct host *h)
{
    return host_us(h) / 1000;
}

/* Call this before the engine stops for a restart.  If this relay has the
 * lease, host_has_lease keeps returning 1 during the restart, so forwarding
 * goes on. */
void host_expect_restart(struct host *h);
/* Sets the engine.  Pass NULL before the engine is closed. */
void host_set_engine(struct host *h, struct postbag *engine);

/* Does this relay have the lease?  A standby relay must not forward. */
int host_has_lease(struct host *h);
void host_wake(struct host *h);
void host_count(struct host *h, enum postbag_problem_id id, int change);
/* Updates the metric forwards_blocked.  `value` says whether the caller's
 * forwarding is blocked now.  *is_blocked keeps the caller's previous value, so
 * that the metric changes only when the value does. */
void host_set_blocked(struct host *h, int *is_blocked, int value);

/* `log_name` is the line's prefix, such as "forward site". */
__attribute__((format(printf, 4, 5))) void host_log(const struct host *h,
    int level, const char *log_name, const char *format, ...);

/* Limits log lines, so that the same cause is logged once in ten minutes.
 * Initialize it with zeros. */
struct throttle {
    uint64_t cause;
    struct log_limit limit;
};
int throttle_allows(
    const struct host *h, struct throttle *t, const char *cause);

#endif
