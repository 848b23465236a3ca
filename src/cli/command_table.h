/* SPDX-License-Identifier: MIT */
/* The table of all subcommands of `postbag`. */
#ifndef POSTBAG_CLI_COMMAND_TABLE_H
#define POSTBAG_CLI_COMMAND_TABLE_H

#include "command.h"

/* Ends with a row whose name is NULL. */
extern const struct command command_table[];

#endif
