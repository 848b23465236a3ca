/* SPDX-License-Identifier: MIT */
/* The MQTT connections that a configuration asks for. */
#ifndef POSTBAG_CLI_TRANSPORTS_H
#define POSTBAG_CLI_TRANSPORTS_H

#include "config/config.h"

/* Set engine->transport, and engine->inbound if consumers need a connection of
 * their own.  Returns as postbag_paho_new. */
int transports_new(struct postbag_config *engine, const struct config *c,
    struct postbag_fault *why);

#endif
