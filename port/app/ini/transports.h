/* SPDX-License-Identifier: MIT */
/* The MQTT connections that a configuration asks for. */
#ifndef POSTBAG_INI_TRANSPORTS_H
#define POSTBAG_INI_TRANSPORTS_H

#include "ini/config.h"

/* Creates engine->transport.  If `receives` is set and commands use a separate
 * connection, also creates engine->inbound, which requires client_id.  The results
 * are those of postbag_paho_new. */
int ini_transports_new(struct postbag_config *engine, const struct config *c,
    int receives, struct postbag_fault *why);

#endif
