/* SPDX-License-Identifier: MIT */
/* --config FILE in place of DB. */
#ifndef POSTBAG_CLI_LOCATE_H
#define POSTBAG_CLI_LOCATE_H

#include "common/args.h"

/* Set args->config to the only *.ini in /etc/postbag.  words: the command's
 * arguments, for the error message.  An exit code. */
int locate_config(struct args *args, const char *words);

/* Take the database from args->config, and the flags that describe it unless
 * they are given.  An exit code. */
int locate_database(struct args *args);

#endif
