/* SPDX-License-Identifier: MIT */
/* The setup command.  It tests the broker and the back end, and then creates the
 * database and the configuration file. */
#ifndef POSTBAG_CLI_SETUP_H
#define POSTBAG_CLI_SETUP_H

#include "common/args.h"

/* Returns an exit code. */
int cli_setup(const struct args *args);

#endif
