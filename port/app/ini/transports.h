/* SPDX-License-Identifier: MIT */
/* The MQTT connections that a configuration asks for. */
#ifndef POSTBAG_INI_TRANSPORTS_H
#define POSTBAG_INI_TRANSPORTS_H

#include "ini/config.h"

/* Creates engine->transport, the transport that sends.  Set `receives` if the
 * engine may receive commands.  Unless the option single_connection is set,
 * commands get a second transport, engine->inbound, which requires the option
 * client_id.
 *
 * Returns what postbag_paho_new returns.  If `receives` is set, it also fails
 * if the transport could lose a message that it receives. */
int ini_transports_new(struct postbag_config *engine, const struct config *c,
    int receives, struct postbag_fault *why);

#endif
