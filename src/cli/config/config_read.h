/* SPDX-License-Identifier: MIT */
/* Reads the relay's configuration from its file, or from the command line. */
#ifndef POSTBAG_CLI_CONFIG_READ_H
#define POSTBAG_CLI_CONFIG_READ_H

#include "config/config.h"

/* Like ini_read, with errors and warnings on stderr.  Returns an exit code. */
int config_read(struct config *out, const char *path);

/* Like config_read, but read only `db` and the options that say how to open and
 * watch the database.  If needs_name is set, also read client_id. */
int config_read_location(struct config *out, const char *path, int needs_name);
/* Like config_read_location, but also read envelope and raw_topics. */
int config_read_envelope(struct config *out, const char *path);

/* Build the relay's configuration from --config, or from DB and --uri.  Returns
 * an exit code. */
int config_of_args(struct config *out, const struct args *args);

/* Like cli_fail.  But if the error is about an option in the configuration file,
 * the message begins with that file and line instead of `what`. */
int config_fail(
    const struct config *c, const char *what, const struct postbag_fault *why);

#endif
