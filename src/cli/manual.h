/* SPDX-License-Identifier: MIT */
/* The man pages in scdoc(5) format, generated from the command, flag and option
 * tables.  The command prints them itself, so the build needs no second
 * program, and a cross-compiled command can print them on the device. */
#ifndef POSTBAG_CLI_MANUAL_H
#define POSTBAG_CLI_MANUAL_H

#include "command.h"

/* Print a page, or all page names if page is NULL.  Returns an exit code. */
int manual_print(const struct command *commands, const char *page);

#endif
