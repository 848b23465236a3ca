/* SPDX-License-Identifier: MIT */
/* Finds the database through --config FILE when the DB argument is omitted. */
#ifndef POSTBAG_CLI_LOCATE_H
#define POSTBAG_CLI_LOCATE_H

#include "common/args.h"

/* Set args->config to the only *.ini file in /etc/postbag.  If there is not exactly
 * one, print a usage error.  That error shows `words`, the synopsis of the
 * command's arguments.  Returns an exit code. */
int locate_config(struct args *args, const char *words);

/* Read the database's path from the file args->config into args->words[0].  The
 * file also supplies run_dir, dest, single_process and sector_padding, unless
 * the command line gives them.  Returns an exit code. */
int locate_database(struct args *args);

#endif
