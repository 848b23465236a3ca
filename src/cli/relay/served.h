/* SPDX-License-Identifier: MIT */
/* One database of the relay command, with its engine.  Functions that return an
 * int return an exit code. */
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
    char name[DATABASE_NAME];    /* see databases.h */
    struct config config;        /* the engine was opened with this */
    struct postbag *postbag;     /* NULL: the engine is not running */
    struct postbag_admin *admin; /* open only with --once */
    unsigned neighbors;          /* see served_share_disk */
    int has_run;                 /* so the next start is a reload */
    struct exec_handler *handlers;
    struct bridge *bridge; /* stays while the engine restarts */
    int64_t dead_before, delivered_before;
    struct served_count count;
    int had_held;       /* messages were held at the start */
    uint32_t delivered; /* the engine's count, unchanged since quiet_since_ms */
    int64_t quiet_since_ms;
    atomic_int is_refused;
    atomic_int needs_restart; /* its files were replaced, or its locks lost */
    char waits_for[256];      /* why the last start failed, as it was logged */
};

/* Log a line, and hide the progress bar for it.  `name` is the database's name, or
 * "" for the whole relay.  Any thread may call this. */
__attribute__((format(printf, 3, 4))) void relay_log(
    const char *name, int level, const char *format, ...);

/* Start the engine, or change only what differs from its configuration.  `c` is
 * copied.  CLI_LOCKED means that the database cannot be written now.  That has
 * been logged; call served_retry later. */
int served_apply(struct served *d, const struct config *c);
int served_retry(struct served *d);
/* Set how many other databases of this relay are on the same disk. */
void served_share_disk(struct served *d, unsigned neighbors);
/* Shut the engine down cleanly, if it is running. */
void served_stop(struct served *d);

enum { SERVED_NOT_YET = -1 };
/* For --once, while the engine runs: the exit code once everything is sent or the
 * broker has refused something, and SERVED_NOT_YET until then. */
int served_outcome(struct served *d);
/* For --once: the current counts, or those at the time of the stop. */
struct served_count served_count(struct served *d);

#endif
