/* SPDX-License-Identifier: MIT */
/* How a command is described.  Parsing, --help, the manual and shell completion
 * all work from these descriptions and from flags.h. */
#ifndef POSTBAG_CLI_COMMAND_H
#define POSTBAG_CLI_COMMAND_H

#include "common/args.h"

struct command {
    const char *name;  /* one word or two */
    const char *words; /* for the usage line; DB is a file, SHELL of SHELLS */
    int min_words, max_words;
    const char *flags; /* names of its options, each between blanks */
    const char *exits; /* digits: how it can end but for 0, 1 and 2; NULL: with
                          an enum check_code */
    const char *example; /* for a shell */
    const char *help;    /* the first line says it in short */
    int (*run)(const struct args *args);
};

#define SHELLS "bash, zsh, fish"

/* Commands of two words. */
struct group {
    const char *name, *help;
};

extern const struct group groups[];
extern const int group_count;

/* Is it one of the commands that begin with this word? */
int command_is_of(const struct command *command, const char *group);

/* The exit codes; the index is the code. */
struct exit_row {
    const char *name, *help;
};

enum { EXITS = 8 };
extern const struct exit_row exit_rows[EXITS];
enum { CHECK_EXITS = 4 };
extern const struct exit_row check_exit_rows[CHECK_EXITS];

#endif
