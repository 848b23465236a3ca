/* SPDX-License-Identifier: MIT */
/* The MQTT connections that a configuration asks for. */
#ifndef POSTBAG_INI_TRANSPORTS_H
#define POSTBAG_INI_TRANSPORTS_H

#include "ini/config.h"

/* Creates engine->transport, the transport that sends.  Set `receives` if the
 * engine may receive commands.  The function then also creates engine->inbound
 * for commands, unless the option single_connection is set.  This second
 * transport requires the option client_id.
 *
 * Returns what postbag_paho_new returns.  If `receives` is set, the function
 * also fails if the transport could lose an incoming message. */
int ini_transports_new(struct postbag_config *engine, const struct config *c,
    int receives, struct postbag_fault *why);

#endif
