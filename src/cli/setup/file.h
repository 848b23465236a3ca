/* SPDX-License-Identifier: MIT */
/* Writes the configuration file for `postbag setup`.  These functions return an
 * exit code. */
#ifndef POSTBAG_CLI_SETUP_FILE_H
#define POSTBAG_CLI_SETUP_FILE_H

#include "config/config.h"
#include "setup/plan.h"

/* Writes the planned configuration to a temporary file, with receipts switched
 * on, and parses it into `out` as the relay will.  Checks that the parsed values
 * equal the plan's, and deletes the file.  The plan must outlive `out`. */
int file_try(const struct plan *p, struct config *out);

/* Creates the configuration file atomically, even if the power fails.  It never
 * overwrites an existing file. */
int file_create(const struct plan *p);

#endif
