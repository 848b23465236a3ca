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
/* Like config_check_files, but refuse only a relay that could do no work.  One that
 * forwards can still store local messages, or send its outbox.  Its flawed link logs the
 * cause at each attempt.  With is_once, no [forward] section connects. */
int config_check_files_at_start(const struct config *c, int is_once);

/* Warn of each `exec` option whose program is missing.  That is no error, since
 * the program may be installed later.  `name` is the database's name, which
 * replaces %n in `exec`. */
void config_warn_of_programs(const struct config *c, const char *name);

#endif
