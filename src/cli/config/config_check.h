/* SPDX-License-Identifier: MIT */
/* relay --check. */
#ifndef POSTBAG_CLI_CONFIG_CHECK_H
#define POSTBAG_CLI_CONFIG_CHECK_H

#include "config/config.h"

/* Check that a relay would start with this configuration, and warn of missing
 * files.  It opens no database and no connection.  Returns an exit code, as
 * config_read does. */
int config_check(const struct config *c);

/* Warn of each exec whose program is missing; it may be installed later.
 * `name` is the database's name (see databases.h). */
void config_warn_of_programs(const struct config *c, const char *name);

#endif
