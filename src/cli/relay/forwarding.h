/* SPDX-License-Identifier: MIT */
/* Passes the [forward] sections of a configuration to the bridge. */
#ifndef POSTBAG_SRC_CLI_RELAY_FORWARDING_H
#define POSTBAG_SRC_CLI_RELAY_FORWARDING_H

#include "bridge/bridge.h"
#include "config/config.h"

/* is_once: connect to no local broker.  Returns an exit code; CLI_LOCKED without
 * a message. */
int forwarding_configure(struct bridge *b, const struct config *c, int is_once);

#endif
