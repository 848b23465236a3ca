/* SPDX-License-Identifier: MIT */
/* One database of the command relay, with its engine.  Functions that return an
 * int return an exit code. */
#ifndef POSTBAG_CLI_SERVED_H
#define POSTBAG_CLI_SERVED_H

#include <stdatomic.h>

#include "common/cli.h"
#include "config/config.h"
#include "forward/forward.h"
#include "relay/consumers.h"

/* Fill the first three. */
struct served {
    const struct args *args;
    const char *name; /* databases.h */
    struct config config;
    struct postbag *postbag;     /* NULL: it does not run */
    struct postbag_admin *admin; /* with --once */
    struct exec_handler *handlers;
    struct forward *forwards;
    int64_t dead_before;
    atomic_int is_refused;
    char waits_for[256]; /* why the last start failed, as it was logged */
};

/* CLI_LOCKED: it cannot be written now, which has been logged; try again. */
int served_start(struct served *d);
/* In order, if it runs. */
void served_stop(struct served *d);

enum { SERVED_NOT_YET = -1 };
/* --once: is all sent, or has the broker refused us?  Else SERVED_NOT_YET. */
int served_outcome(struct served *d);

#endif
