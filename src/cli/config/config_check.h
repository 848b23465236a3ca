/* SPDX-License-Identifier: MIT */
/* Validates a configuration, for `postbag relay --check`. */
#ifndef POSTBAG_CLI_CONFIG_CHECK_H
#define POSTBAG_CLI_CONFIG_CHECK_H

#include "config/config.h"

/* Check that a relay would start with this configuration, and warn of missing
 * files.  It opens no database and no connection.  Returns an exit code, as
 * config_read does. */
int config_check(const struct config *c);

/* Refuse a mistake in the TLS or login files that waiting cannot cure.  `c` is the
 * configuration of one database.  Returns an exit code. */
int config_check_files(const struct config *c);
/* Like config_check_files, but leave out the [forward] sections.  A relay starts
 * despite a mistake in one of those, because it can still send its outbox. */
int config_check_uplink_files(const struct config *c);

/* Warn of each `exec` option whose program is missing.  That is no error, since
 * the program may be installed later.  `name` is the database's name, which
 * replaces %n in `exec`. */
void config_warn_of_programs(const struct config *c, const char *name);

#endif
