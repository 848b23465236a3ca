/* SPDX-License-Identifier: MIT */
/* The environment of a consumer's program: the command's attributes, and the
 * few variables of the relay that cannot hold a secret. */
#ifndef POSTBAG_CLI_ENVIRONMENT_H
#define POSTBAG_CLI_ENVIRONMENT_H

#include "postbag/postbag.h"

enum { ENVIRONMENT_MOST = 32 };

struct environment {
    char *variables[ENVIRONMENT_MOST + 1]; /* ends with NULL */
    char *text;                            /* holds them; for free() */
};

/* Returns 0, or ENOMEM. */
int environment_make(struct environment *out, const struct postbag_command *cmd,
    const char *db_path, const char *run_id);

#endif
