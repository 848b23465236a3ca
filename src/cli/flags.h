/* SPDX-License-Identifier: MIT */
/* The table of command-line flags, and the parser that uses it.  Each command
 * names the flags that it accepts. */
#ifndef POSTBAG_CLI_FLAGS_H
#define POSTBAG_CLI_FLAGS_H

#include <stddef.h>
#include <stdint.h>

#include "command.h"

/* The kind of value that a flag takes.  A number without a unit means
 * milliseconds for FLAG_MS, seconds for FLAG_SPAN and bytes for FLAG_SIZE.  A
 * unit may be given too, as in 5m or 64K. */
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
    /* The placeholder for the flag's value in the help, such as "NAME".  If it
     * is FILE, OUT or DIR, shell completion offers paths. */
    const char *value;
    /* The allowed values (at least two), written as "a, b, c".  NULL allows any
     * value. */
    const char *values;
    const char *help;
};

struct flag {
    const char *name;
    char letter; /* the short option, or 0 if there is none */
    enum flag_kind kind;
    size_t offset; /* offset of the flag's field in struct args */
    int64_t min, max;
    /* The default description.  A command can override it. */
    struct flag_use use;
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

/* Parse a command's arguments.  argv[0] is the last word of the command's name.
 * Returns 0, or prints an error and returns an exit code. */
int args_parse(
    struct args *out, const struct command *command, int argc, char **argv);

#endif
