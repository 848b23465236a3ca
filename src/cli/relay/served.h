/* SPDX-License-Identifier: MIT */
/* One database that `postbag relay` serves, with its engine.  Every int that these
 * functions return is an exit code. */
#ifndef POSTBAG_CLI_SERVED_H
#define POSTBAG_CLI_SERVED_H

#include <stdatomic.h>

#include "bridge/bridge.h"
#include "common/cli.h"
#include "config/config.h"
#include "config/databases.h"
#include "relay/consumers.h"

/* The progress of --once. */
struct served_count {
    int64_t delivered, left;
    int64_t unconfirmed;
};

/* The caller sets the first two fields. */
struct served {
    const struct args *args;
    /* The text that the * in option `db` matched, or "" if there is no *. */
    char name[DATABASE_NAME];
    struct config config;        /* the engine's configuration */
    struct postbag *postbag;     /* NULL while the engine is not running */
    struct postbag_admin *admin; /* open only with --once */
    /* How many other databases of this relay are on the same disk. */
    unsigned neighbors;
    /* Set once the engine has run.  A later start is a reload, and skips the random
     * delay of start_jitter_ms. */
    int has_run;
    struct exec_handler *handlers;
    struct remote *remote; /* NULL unless the file enables requests */
    /* Forwards messages for the [forward] sections.  It is kept while the engine
     * restarts. */
    struct bridge *bridge;
    int64_t dead_before, delivered_before;
    struct served_count count;
    /* Set if messages were already held at the start.  --once then waits for their
     * retries. */
    int had_held;
    /* The engine's count of delivered messages at quiet_since_ms.  Once this count
     * has stopped rising for a while, --once stops waiting for retries. */
    uint32_t delivered;
    int64_t quiet_since_ms;
    atomic_int is_refused;
    /* Set if the database files were replaced, or the locks on them were lost. */
    atomic_int needs_restart;
    /* Why the last start failed.  It is kept so that the same reason is logged only
     * once. */
    char waits_for[256];
};

/* Log a line, and hide the progress bar while it is printed.  `name` is the name
 * of the database that the line is about, or "" if it is about the whole relay.
 * Any thread may call this. */
__attribute__((format(printf, 3, 4))) void relay_log(
    const char *name, int level, const char *format, ...);

/* Start the engine with a copy of the configuration `c`.  If the engine already
 * runs, apply only the changes.  CLI_LOCKED means that the database cannot be
 * written now.  The reason has then been logged; call served_retry later. */
int served_apply(struct served *d, const struct config *c);
int served_retry(struct served *d);
/* Set how many other databases of this relay are on the same disk. */
void served_share_disk(struct served *d, unsigned neighbors);
/* Shut the engine down cleanly, if it is running. */
void served_stop(struct served *d);

enum { SERVED_NOT_YET = -1 };
/* Check whether --once can exit.  Call this while the engine runs.  Returns the
 * exit code if nothing is left to wait for, or if the broker has refused something.
 * Otherwise returns SERVED_NOT_YET.  Bulk messages that option bulk_hours blocks
 * are not waited for, so they can still be pending after CLI_OK. */
int served_outcome(struct served *d);
/* Return the progress of --once.  After the engine has stopped, this returns the
 * final counts. */
struct served_count served_count(struct served *d);

#endif
