/* SPDX-License-Identifier: MIT */
/* The MQTT connections of the command. */
#ifndef POSTBAG_CLI_TRANSPORTS_H
#define POSTBAG_CLI_TRANSPORTS_H

#include "config/config.h"

/* Call no_proxy_apply, and then ini_transports_new for the file's consumers. */
int transports_new(struct postbag_config *engine, const struct config *c,
    struct postbag_fault *why);

#endif
