/* SPDX-License-Identifier: MIT */
/* relay --check. */
#ifndef POSTBAG_CLI_CONFIG_CHECK_H
#define POSTBAG_CLI_CONFIG_CHECK_H

#include "config/config.h"

/* Would a relay start with it?  Opens no database and no connection.  Warns of
 * files that are missing.  An exit code, as of config_read. */
int config_check(const struct config *c);

/* Warn of each exec whose program is missing; it may be installed later.  name:
 * as in databases.h. */
void config_warn_of_programs(const struct config *c, const char *name);

#endif
