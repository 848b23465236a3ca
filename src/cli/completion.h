/* SPDX-License-Identifier: MIT */
/* Shell completion scripts, generated from the command and flag tables. */
#ifndef POSTBAG_CLI_COMPLETION_H
#define POSTBAG_CLI_COMPLETION_H

#include "command.h"

/* Print the completion script for `shell`.  Returns an exit code. */
int completion_print(const struct command *commands, const char *shell);

#endif
