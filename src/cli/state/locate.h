/* SPDX-License-Identifier: MIT */
/* Finds the database through --config FILE when the DB argument is omitted. */
#ifndef POSTBAG_CLI_LOCATE_H
#define POSTBAG_CLI_LOCATE_H

#include "common/args.h"

/* Set args->config to the only *.ini in /etc/postbag.  `words` names the
 * command's arguments for the error message.  Returns an exit code. */
int locate_config(struct args *args, const char *words);

/* Take the database path from the file args->config.  The file also supplies
 * the database flags that the command line omits.  Returns an exit code. */
int locate_database(struct args *args);

#endif
