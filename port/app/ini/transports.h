/* SPDX-License-Identifier: MIT */
/* The MQTT connections that a configuration asks for. */
#ifndef POSTBAG_INI_TRANSPORTS_H
#define POSTBAG_INI_TRANSPORTS_H

#include "ini/config.h"

/* Set engine->transport, and engine->inbound if the engine receives commands on
 * a connection of their own.  That needs client_id.  Returns as
 * postbag_paho_new. */
int ini_transports_new(struct postbag_config *engine, const struct config *c,
    int receives, struct postbag_fault *why);

#endif
