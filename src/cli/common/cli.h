/* SPDX-License-Identifier: MIT */
/* Turns arguments into library objects: the open database and message ids. */
#ifndef POSTBAG_CLI_CLI_H
#define POSTBAG_CLI_CLI_H

#include <stdio.h>

#include "common/args.h"
#include "common/error.h"
#include "postbag/admin.h"

/* The settings for opening the database args->words[0]. */
struct postbag_admin_config cli_config(
    const struct args *args, unsigned writable);
/* Check that the database exists and is a regular file.  Returns an exit code. */
int cli_find(const struct args *args);
/* Open the database.  Returns an exit code; on failure *out is NULL. */
int cli_open(
    struct postbag_admin **out, const struct args *args, unsigned writable);

/* Close `a` after a library call that returned `err`, and return an exit code.  A
 * failure is reported with cli_undone(what, hint, ...).  `hint` says how the user
 * can check, after an I/O error, whether the write was committed.  Pass NULL for
 * `hint` if the call does not write. */
int cli_finish(
    struct postbag_admin *a, int err, const char *what, const char *hint);

/* Warn if the consumer `name` is unknown to the database.  This is not an error,
 * because the relay that serves the consumer may start later.  Does nothing if
 * `name` is NULL. */
void cli_warn_of_consumer(struct postbag_admin *a, const char *name);

/* Like fopen, for writing a file with payloads.  Only the owner and the group can read
 * a new file. */
FILE *cli_open_private(const char *path, const char *mode);

/* Parse a message id.  Returns an exit code. */
int cli_parse_id(struct postbag_id *out, const char *text);

#endif
