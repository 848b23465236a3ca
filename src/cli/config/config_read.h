/* SPDX-License-Identifier: MIT */
/* Reads the relay's configuration from its file, or from the command line. */
#ifndef POSTBAG_CLI_CONFIG_READ_H
#define POSTBAG_CLI_CONFIG_READ_H

#include "config/config.h"

/* Like ini_read, with errors and warnings on stderr.  Returns an exit code. */
int config_read(struct config *out, const char *path);

/* Like config_read, but sets is_location and needs_name in struct ini_reader. */
int config_read_location(struct config *out, const char *path, int needs_name);

/* Build the relay's configuration from --config, or from DB and --uri.  Returns
 * an exit code. */
int config_of_args(struct config *out, const struct args *args);

/* As cli_fail, but if the library refused an option of the file, the message
 * names the file and the line in the place of `what`. */
int config_fail(
    const struct config *c, const char *what, const struct postbag_fault *why);

/* The exit code for a result of a function in ini/. */
int config_exit_code(int err);

#endif
