/* SPDX-License-Identifier: MIT */
/* What --help prints. */
#ifndef POSTBAG_CLI_HELP_H
#define POSTBAG_CLI_HELP_H

#include <stdio.h>

#include "command.h"

void help_command(const struct command *command);

/* Print the commands of a group, or all commands if group is NULL. */
void help_usage(FILE *to, const char *group);

#endif
