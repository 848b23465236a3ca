/* SPDX-License-Identifier: MIT */
/* The configuration file that setup writes.  Functions return an exit code. */
#ifndef POSTBAG_CLI_SETUP_FILE_H
#define POSTBAG_CLI_SETUP_FILE_H

#include "config/config.h"
#include "setup/plan.h"

/* Reads the file as the relay will, but with receipts, and checks that it has
 * the plan's values.  The plan must outlive out.  Leaves no file. */
int file_try(const struct plan *p, struct config *out);

/* Creates the whole file or none, also if the power fails.  Never replaces one. */
int file_create(const struct plan *p);

#endif
