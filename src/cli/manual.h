/* SPDX-License-Identifier: MIT */
/* The man pages in scdoc(5) format, generated from the tables of commands, flags
 * and options.  The postbag program prints the pages itself.  So the build needs no
 * separate generator, and a cross-compiled postbag can print them on the device. */
#ifndef POSTBAG_CLI_MANUAL_H
#define POSTBAG_CLI_MANUAL_H

#include "command.h"

/* Print a page, or all page names if page is NULL.  Returns an exit code. */
int manual_print(const struct command *commands, const char *page);

#endif
