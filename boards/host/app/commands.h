/* SPDX-License-Identifier: MIT */
/*
 * Handlers for the commands set-interval and reset-counter. Each handler changes
 * the state, records the effect and queues a reply. The same transaction marks the
 * command as done. So a command takes effect once, however often it is delivered.
 *
 * The handlers run on the engine's worker thread and use its connection.
 */
#ifndef DEMO_COMMANDS_H
#define DEMO_COMMANDS_H

#include "postbag/postbag.h"

/* Call this before postbag_start. */
int commands_register(struct postbag *engine);

#endif
