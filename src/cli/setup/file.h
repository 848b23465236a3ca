/* SPDX-License-Identifier: MIT */
/* Writes the configuration file for `postbag setup`.  These functions return an
 * exit code. */
#ifndef POSTBAG_CLI_SETUP_FILE_H
#define POSTBAG_CLI_SETUP_FILE_H

#include "config/config.h"
#include "setup/plan.h"

/* Tests the planned configuration, with receipts switched on.  Writes it to a
 * temporary file, parses that file into `out` as the relay would, and deletes the
 * file.  Fails if the parsed values differ from the plan's.  The plan must outlive
 * `out`. */
int file_try(const struct plan *p, struct config *out);

/* Creates the configuration file atomically, even if the power fails.  It never
 * overwrites an existing file. */
int file_create(const struct plan *p);

#endif
