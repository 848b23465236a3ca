/* SPDX-License-Identifier: MIT */
/* The relay command. */
#ifndef POSTBAG_CLI_RELAY_H
#define POSTBAG_CLI_RELAY_H

#include "common/args.h"

/* Returns an exit code. */
int cli_relay(const struct args *args);

#endif
