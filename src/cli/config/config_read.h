/* SPDX-License-Identifier: MIT */
/* Reads the relay's configuration from its file, or from the command line. */
#ifndef POSTBAG_CLI_CONFIG_READ_H
#define POSTBAG_CLI_CONFIG_READ_H

#include "config/config.h"

/* [postbag] and [mqtt] with the keys of options.h, and the sections of sections.h.  Unknown keys, bad values
 * and a file that shows a password to others are errors: a line on stderr
 * that names file, line and key, and an exit code.  Warnings go there, too. */
int config_read(struct config *out, const char *path);

/* Only db and the options that say how to open and watch it.  The others are
 * skipped, so their secrets and variables need not be at hand. */
int config_read_location(struct config *out, const char *path);

/* Of relay: from --config, or from DB and --uri.  An exit code. */
int config_of_args(struct config *out, const struct args *args);

/* As cli_fail, but if the library refused an option of the file, the message
 * names the file and the line in the place of `what`. */
int config_fail(
    const struct config *c, const char *what, const struct postbag_fault *why);

#endif
