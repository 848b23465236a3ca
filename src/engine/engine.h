/* SPDX-License-Identifier: MIT */
/*
 * The engine owns the relay's parts and runs them, one step at a time.  It has no
 * thread, clock, randomness or socket of its own: those come from the port and the
 * transports.
 *
 * A commit, a transport's event or a deadline wakes the engine.  A step then reads
 * what has changed, checks the lease, takes the transports' results, sends, saves,
 * does housekeeping and reports.  If one of these tasks fails, the others still
 * run.
 *
 * The engine never calls a transport while a transaction is open.  That could
 * deadlock, because the transport's callbacks write to the same database while they
 * hold the transport's lock.
 *
 * Above 1000 puts per second, the engine pauses between steps.  Each step then
 * handles more messages, which saves CPU time.
 *
 * Two rules keep unused code out of a program, and the test package_linked checks
 * them.  They are needed because the linker includes a whole file as soon as one of
 * its functions is used:
 * - The engine calls the inbox only through struct inbound_ops.
 * - The writer calls nothing in the engine.
 */
#ifndef POSTBAG_SRC_ENGINE_H
#define POSTBAG_SRC_ENGINE_H

#include "db/watch.h"
#include "engine/inbound.h"
#include "engine/outbound.h"
#include "engine/reclaim.h"
#include "engine/repair.h"
#include "maintenance/alarm.h"
#include "maintenance/detach.h"

struct engine {
    struct engine_context ctx; /* points to `log`, `shared`, `db` and `lease` */
    struct log log;
    struct shared shared;
    struct db db;
    struct lease lease;

    struct settings settings;
    struct retention retention;
    struct connection out, in;
    struct sender sender;
    struct outbound outbound;
    struct inbound inbound;
    struct storage_state storage;
    struct repair repair;
    struct watch watch;
    struct state_file state_file;
    struct losses losses;

    struct housekeeper housekeeper;
    struct reclaim reclaim;
    struct detach detach;
    struct file_witness witness;
    struct alarm alarm;

    /* The value of db.commits at the last step.  A different value shows that the
     * engine's own connection has committed since. */
    uint32_t commits;
    /* Since when the steps of a stop have not got the write lock, or 0. */
    int64_t stop_locked_us;
    int was_locked_out; /* the last step could not get the write lock */
    int has_thread;     /* no thread of the application runs the steps */
    int is_draining;    /* set by postbag_stop: send nothing new */
    atomic_int
        is_awaited; /* set by postbag_drain: send and save without delay */
    atomic_int is_drain_short; /* the last drain has a short timeout */
};

/* Opens the engine.  Borrows `config` and `consumers`.  Takes ownership of the
 * transports in `config`, even on failure.  Checks every option before it touches
 * storage.  `postbag relay --check` relies on that order. */
POSTBAG_CHECK int postbag__engine_open(struct engine *e,
    const struct postbag_config *config, const struct consumers *consumers,
    struct postbag_fault *why);
void postbag__engine_close(struct engine *e);
/* Runs one step, and sets *next_us_out to the time of the next.  `reasons` says
 * what ended the last wait (enum postbag_wake_reason).  Errors are logged. */
int postbag__engine_step(
    struct engine *e, unsigned reasons, int64_t *next_us_out);
/* Returns 1 if no message is in flight and the relay's progress is saved. */
int postbag__engine_is_drained(const struct engine *e);
/* Disconnect, save what can be saved and release the lease. */
void postbag__engine_shut(struct engine *e);
/* Destroys the transports in `config`.  Use it if no engine has taken them over. */
void postbag__destroy_transports(const struct postbag_config *config);

#endif
