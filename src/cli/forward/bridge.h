/* SPDX-License-Identifier: MIT */
/*
 * The [forward NAME] sections of one database; start reading here.
 *
 *   local broker  <-->  forward --> intake --> outgoing --> outbox --> engine
 *                          ^                                             |
 *                       delivery <-- inbox <-- incoming <-- intake <-- uplink
 *
 * It outlives a restart of the engine.  The main thread calls these functions.
 * Those that return an int return an exit code; CLI_LOCKED without a message.
 */
#ifndef POSTBAG_CLI_FORWARD_BRIDGE_H
#define POSTBAG_CLI_FORWARD_BRIDGE_H

#include "config/config.h"

struct bridge;

/* name: of the database, as for journal_say; borrowed.  is_once: only store what
 * the remote broker sends.  NULL: no memory. */
struct bridge *bridge_new(const char *name, int is_once);

/* Between postbag_open and postbag_start of each engine. */
int bridge_attach(
    struct bridge *b, const struct config *c, struct postbag *engine);
/* Start, restart and stop the sections that differ.  Needs an engine.
 * renews: make its connection follow the new filters. */
int bridge_configure(struct bridge *b, const struct config *c, int renews);

/* Before postbag_stop, one of these two. */
void bridge_expect_restart(struct bridge *b);
void bridge_stop(struct bridge *b);
/* Between postbag_stop and postbag_close. */
void bridge_detach(struct bridge *b);
/* After postbag_close.  This and the two above accept NULL. */
void bridge_free(struct bridge *b);

#endif
