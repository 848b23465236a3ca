/* SPDX-License-Identifier: MIT */
/* Finds the commands that a misspelt one may stand for. */
#ifndef POSTBAG_CLI_SUGGEST_H
#define POSTBAG_CLI_SUGGEST_H

#include <stddef.h>

/* first and second are the words that were typed; second may be "".  Fills out
 * with the closest names, as `"a" or "b"`.  Returns 0 if none is close. */
int suggest_commands(
    char *out, size_t size, const char *first, const char *second);

#endif
