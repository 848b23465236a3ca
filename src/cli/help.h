/* SPDX-License-Identifier: MIT */
/* What --help prints. */
#ifndef POSTBAG_CLI_HELP_H
#define POSTBAG_CLI_HELP_H

#include <stdio.h>

#include "command.h"

void help_command(const struct command *command);

/* All commands, or those of a group; NULL: all. */
void help_usage(FILE *to, const char *group);

#endif
