/* SPDX-License-Identifier: MIT */
/* relay --check. */
#ifndef POSTBAG_CLI_CONFIG_CHECK_H
#define POSTBAG_CLI_CONFIG_CHECK_H

#include "config/config.h"

/* Would a relay start with it?  Opens no database and no connection.  Warns of
 * files that are missing.  An exit code, as of config_read. */
int config_check(const struct config *c);

#endif
