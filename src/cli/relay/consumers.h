/* SPDX-License-Identifier: MIT */
/* The [consumer NAME] sections of one database: their subscriptions, and the
 * handler that runs a section's program for each command. */
#ifndef POSTBAG_CLI_CONSUMERS_H
#define POSTBAG_CLI_CONSUMERS_H

#include "config/config.h"

struct exec_handler;

/* Add the consumers of `c` to an engine that has not started.  `name` is the
 * database's name.  `c` and `name` must stay valid until consumers_free.
 * The section for the server's requests is left out.  Returns an exit code. */
int consumers_subscribe(struct exec_handler **list, struct postbag *p,
    const struct config *c, const char *name);

/* Call this after postbag_close, even if consumers_subscribe failed. */
void consumers_free(struct exec_handler **list);

#endif
