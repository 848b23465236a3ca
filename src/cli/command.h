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
    const char *flags; /* flag names, with a space on both sides */
    /* The possible exit codes besides 0, 1 and 2, as digits.  NULL means that
     * the command uses enum check_code. */
    const char *exits;
    const char *example; /* a shell command line */
    const char *help;    /* the first line is the summary */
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

/* The word that selects the command in this group (NULL: at the top level), or
 * NULL if it is not there. */
const char *command_word(const struct command *command, const char *group);

/* The exit codes; the index is the code. */
struct exit_row {
    const char *name, *help;
};

enum { EXITS = 8 };
extern const struct exit_row exit_rows[EXITS];
enum { CHECK_EXITS = 4 };
extern const struct exit_row check_exit_rows[CHECK_EXITS];

#endif
