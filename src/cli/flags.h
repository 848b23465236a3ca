/* SPDX-License-Identifier: MIT */
/* The table of command-line flags, and the parser that uses it.  Each command
 * names the flags that it accepts. */
#ifndef POSTBAG_CLI_FLAGS_H
#define POSTBAG_CLI_FLAGS_H

#include <stddef.h>
#include <stdint.h>

#include "command.h"

/* A bare number is milliseconds for MS, seconds for SPAN and bytes for SIZE;
 * quantity.h has the other ways to write them. */
enum flag_kind {
    FLAG_SWITCH,
    FLAG_TEXT,
    FLAG_NUMBER,
    FLAG_MS,
    FLAG_SPAN,
    FLAG_SIZE
};

/* How a flag is described for one command. */
struct flag_use {
    const char *value;  /* placeholder; FILE, OUT and DIR are paths */
    const char *values; /* two or more, as "a, b, c"; NULL: any */
    const char *help;
};

struct flag {
    const char *name;
    char letter; /* 0: long only */
    enum flag_kind kind;
    size_t offset; /* in struct args */
    int64_t min, max;
    struct flag_use use; /* unless the command overrides it */
};

/* Step through the flags that the command accepts.  Pass NULL to get the first.
 * Returns NULL after the last. */
const struct flag *flag_next(
    const struct command *command, const struct flag *previous);
/* The flag's description for this command. */
struct flag_use flag_use(
    const struct flag *flag, const struct command *command);

/* The help text followed by the allowed values.  The result is valid until the
 * next call. */
const char *flag_help(const struct flag_use *use);

/* Parse a command's arguments; argv[0] is the last word of its name.  Returns
 * 0, or prints an error and returns an exit code. */
int args_parse(
    struct args *out, const struct command *command, int argc, char **argv);

#endif
