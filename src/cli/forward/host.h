/* SPDX-License-Identifier: MIT */
/* The engine and the log, as forwarding uses them.  Forwarding outlives a
 * restart of the engine, so it reaches the engine only through here.  Any
 * thread; the lock is the innermost. */
#ifndef POSTBAG_CLI_FORWARD_HOST_H
#define POSTBAG_CLI_FORWARD_HOST_H

#include <pthread.h>

#include "postbag/port.h"
#include "postbag/stats.h"

#define HOST_ONE(name, kind, severity, meaning) +1
enum { HOST_PROBLEMS = 0 POSTBAG_PROBLEM_MAP(HOST_ONE) };

struct host {
    const struct postbag_port *port;
    const char *database; /* its name in the log; borrowed */
    pthread_mutex_t lock;
    struct postbag *engine;        /* NULL while it restarts */
    int64_t assume_lease_until_ms; /* the restarting engine had it */
    int unreported[HOST_PROBLEMS]; /* counted while there was no engine */
    int blocked;                   /* forwards_blocked */
};

void host_init(struct host *h, const char *database);
void host_destroy(struct host *h);

/* Before the engine stops for a restart. */
void host_expect_restart(struct host *h);
/* NULL before the engine is closed. */
void host_set_engine(struct host *h, struct postbag *engine);

/* Only the relay that sends may forward. */
int host_has_lease(struct host *h);
void host_reconnect(struct host *h);
void host_count(struct host *h, enum postbag_problem_id id, int change);
/* *is_blocked is the caller's own record of what it has reported. */
void host_set_blocked(struct host *h, int *is_blocked, int value);

/* who: such as "forward site". */
__attribute__((format(printf, 4, 5))) void host_log(
    const struct host *h, int level, const char *who, const char *format, ...);

/* The same cause is logged once in ten minutes.  Start with zeros. */
struct throttle {
    uint64_t cause;
    int64_t until_ms;
};
int throttle_allows(struct throttle *t, const char *cause);

#endif
