/* SPDX-License-Identifier: MIT */
/* Turns arguments into library objects: the open database and message ids. */
#ifndef POSTBAG_CLI_CLI_H
#define POSTBAG_CLI_CLI_H

#include "common/args.h"
#include "common/error.h"
#include "postbag/admin.h"

/* How args->words[0] is to be opened. */
struct postbag_admin_config cli_config(
    const struct args *args, unsigned writable);
/* Is it there? */
int cli_find(const struct args *args);
/* Open it.  On failure *out is NULL and the exit code comes
 * back. */
int cli_open(
    struct postbag_admin **out, const struct args *args, unsigned writable);

/* Parse a message id.  Returns an exit code. */
int cli_parse_id(struct postbag_id *out, const char *text);

#endif
