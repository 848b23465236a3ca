/* SPDX-License-Identifier: MIT */
/* One database of the command relay, with its engine.  Functions that return an
 * int return an exit code. */
#ifndef POSTBAG_CLI_SERVED_H
#define POSTBAG_CLI_SERVED_H

#include <stdatomic.h>

#include "bridge/bridge.h"
#include "common/cli.h"
#include "config/config.h"
#include "config/databases.h"
#include "relay/consumers.h"

/* The work of --once. */
struct served_count {
    int64_t delivered, left;
    int64_t unconfirmed;
};

/* Fill the first two. */
struct served {
    const struct args *args;
    char name[DATABASE_NAME];    /* databases.h */
    struct config config;        /* that the engine was opened with */
    struct postbag *postbag;     /* NULL: it does not run */
    struct postbag_admin *admin; /* with --once */
    unsigned neighbors;          /* see served_share_disk */
    int has_run;                 /* so its next start is a reload */
    struct exec_handler *handlers;
    struct bridge *bridge; /* stays while the engine restarts */
    int64_t dead_before, delivered_before;
    struct served_count count;
    int had_held;       /* at the start */
    uint32_t delivered; /* unchanged since: */
    int64_t quiet_since_ms;
    atomic_int is_refused;
    atomic_int needs_restart; /* its files were replaced, or its locks lost */
    char waits_for[256];      /* why the last start failed, as it was logged */
};

/* Start it, or change only what differs.  `c` is copied.
 * CLI_LOCKED: it cannot be written now, which has been logged; call retry. */
int served_apply(struct served *d, const struct config *c);
int served_retry(struct served *d);
/* So many other databases of this relay are on its disk. */
void served_share_disk(struct served *d, unsigned neighbors);
/* In order, if it runs. */
void served_stop(struct served *d);

enum { SERVED_NOT_YET = -1 };
/* --once: is all sent, or has the broker refused us?  Else SERVED_NOT_YET. */
int served_outcome(struct served *d);
/* --once: as of now, or of its stop. */
struct served_count served_count(struct served *d);

#endif
