/* SPDX-License-Identifier: MIT */
/* How a command is described.  Parsing, --help, the manual and shell completion
 * all work from these descriptions and from flags.h. */
#ifndef POSTBAG_CLI_COMMAND_H
#define POSTBAG_CLI_COMMAND_H

#include "common/args.h"

struct command {
    const char *name;  /* one or two words */
    const char *words; /* positional arguments, for the usage line */
    int min_words, max_words;
    /* The names of the accepted flags, each with a space on both sides. */
    const char *flags;
    /* The exit codes that the command can return besides 0, 1 and 2, as a string
     * of digits such as "34".  NULL means that the command's exit codes are those
     * of enum check_code. */
    const char *exits;
    const char *example; /* a shell command line */
    const char *help;    /* its first line is the summary */
    int (*run)(const struct args *args);
};

#define SHELLS "bash, zsh, fish"

/* A group holds the two-word commands that share their first word. */
struct group {
    const char *name, *help;
};

extern const struct group groups[];
extern const int group_count;
/* Returns NULL if no group has this name. */
const struct group *group_find(const char *name);

/* Return the word that selects `command` within `group`, such as "ls" for "dead
 * ls" in the group "dead".  A NULL group stands for the one-word commands.
 * Returns NULL if the command is not in the group. */
const char *command_word(const struct command *command, const char *group);

/* The name and description of an exit code.  The tables below are indexed by the
 * code. */
struct exit_row {
    const char *name, *help;
};

enum { EXITS = 8 };
extern const struct exit_row exit_rows[EXITS];
enum { CHECK_EXITS = 4 };
extern const struct exit_row check_exit_rows[CHECK_EXITS];

#endif
