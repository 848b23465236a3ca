/* SPDX-License-Identifier: MIT */
/* --config FILE in place of DB. */
#ifndef POSTBAG_CLI_LOCATE_H
#define POSTBAG_CLI_LOCATE_H

#include "common/args.h"

/* Take the database from args->config, and the flags that describe it unless
 * they are given.  An exit code. */
int locate_database(struct args *args);

#endif
