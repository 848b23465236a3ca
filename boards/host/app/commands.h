/* SPDX-License-Identifier: MIT */
/*
 * Handlers for two commands: set interval and reset counter. Each changes the
 * state, records its effect and replies, in the transaction that marks the command
 * as done. So it takes effect once, however often the broker delivers it.
 *
 * The handlers run on the engine's worker thread and use its connection.
 */
#ifndef DEMO_COMMANDS_H
#define DEMO_COMMANDS_H

#include "postbag/postbag.h"

/* Call this before postbag_start. */
int commands_register(struct postbag *engine);

#endif
