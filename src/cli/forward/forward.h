/* SPDX-License-Identifier: MIT */
/* The [forward NAME] sections of one database.  Each has a thread that keeps a
 * session at a local broker, whose messages go into the outbox. */
#ifndef POSTBAG_CLI_FORWARD_H
#define POSTBAG_CLI_FORWARD_H

#include "config/config.h"

struct forward; /* a list; NULL is the empty one */

/* Returns an exit code; CLI_LOCKED without a message.  Stop the list also after
 * an error.  The other arguments are borrowed until then.
 * name: of the database, as for journal_say. */
int forwards_start(struct forward **out, const struct config *c,
    struct postbag *engine, const char *name);

/* Before the engine stops. */
void forwards_stop(struct forward **list);

#endif
