/* SPDX-License-Identifier: MIT */
/* Turns arguments into library objects: the open database and message ids. */
#ifndef POSTBAG_CLI_CLI_H
#define POSTBAG_CLI_CLI_H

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

/* Close the database after a call that returned err.  Returns CLI_OK, or reports
 * the failure with cli_undone.  hint is NULL if the call only read. */
int cli_finish(
    struct postbag_admin *a, int err, const char *what, const char *hint);

/* Warn if this consumer is unknown; name may be NULL.  It is not an error,
 * because the consumer's relay may start later. */
void cli_warn_of_consumer(struct postbag_admin *a, const char *name);

/* Parse a message id.  Returns an exit code. */
int cli_parse_id(struct postbag_id *out, const char *text);

#endif
