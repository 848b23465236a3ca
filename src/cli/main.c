/* SPDX-License-Identifier: MIT */
/* The postbag command: finds the command in command_table.c and runs it.  It
 * uses only the library's public API, so any program can do what it does. */
#include <stdio.h>
#include <string.h>

#include "command_table.h"
#include "common/error.h"
#include "flags.h"
#include "help.h"
#include "state/locate.h"
#include "suggest.h"

/* The number of words in argv that name the command; 0: no match. */
static int match(const struct command *command, int argc, char **argv)
{
    if (argc > 1 && strcmp(argv[1], command->name) == 0)
        return command_word(command, NULL) != NULL;

    const char *word = argc > 2 ? command_word(command, argv[1]) : NULL;

    return word != NULL && strcmp(argv[2], word) == 0 ? 2 : 0;
}

/* Whether an error is already on stderr.  verify's findings go to stdout. */
static int is_reported(int code)
{
    return code != CLI_OK && code != CLI_UNSOUND;
}

static int finish_output(int code)
{
    if (fflush(stdout) != 0)
        return cli_errno(CLI_ERROR, "output");
    /* errno is stale by now */
    if (ferror(stdout))
        return cli_complain(
            CLI_ERROR, "output: the write failed, so it is incomplete");
    return code;
}

static int run(
    const struct command *command, int wants_help, int argc, char **argv)
{
    static char name[32];
    struct args args;
    int code;

    (void)snprintf(name, sizeof(name), "postbag %s", command->name);
    cli_set_name(name);
    argv[0] = name; /* getopt's messages begin with it */
    code = wants_help ? CLI_OK : args_parse(&args, command, argc, argv);
    if (code == CLI_OK && !wants_help && args.is_db_in_config)
        code = locate_database(&args);
    if (code != 0)
        return command->exits == NULL ? CHECK_UNKNOWN : code;
    if (wants_help || args.help)
        help_command(command);
    else
        code = command->run(&args);
    return is_reported(code) ? code : finish_output(code);
}

/* Remove help, --help or -h from before or between the words of the command's
 * name.  getopt handles later ones.  Returns whether one was found. */
static int take_help(int *argc, char **argv)
{
    for (int i = 1; i < *argc && i <= 2; i++) {
        if (strcmp(argv[i], "--help") != 0 && strcmp(argv[i], "-h") != 0 &&
            (i > 1 || strcmp(argv[i], "help") != 0))
            continue;
        memmove(&argv[i], &argv[i + 1], sizeof(*argv) * (size_t)(*argc - i));
        --*argc;
        return 1;
    }
    return 0;
}

/* A second word belongs to the name only after a group. */
static int reject_command(
    const char *group, const char *first, const char *second)
{
    const char *space = group == NULL ? "" : " ";
    char names[160];

    if (suggest_commands(names, sizeof(names), first, second))
        return cli_complain(CLI_USAGE,
            "unknown command \"%s%s%s\"; did you mean %s?", first, space,
            group == NULL ? "" : second, names);
    return cli_complain(CLI_USAGE,
        "unknown command \"%s%s%s\"; see postbag %s%s--help", first, space,
        group == NULL ? "" : second, group == NULL ? "" : group, space);
}

/* For arguments that name no command. */
static int explain(int wants_help, int argc, char **argv)
{
    const char *group =
        argc > 1 && group_find(argv[1]) != NULL ? argv[1] : NULL;

    if (argc > (group == NULL ? 1 : 2))
        return reject_command(group, argv[1], argc > 2 ? argv[2] : "");
    if (wants_help) {
        help_usage(stdout, group);
        return CLI_OK;
    }
    if (group != NULL)
        (void)cli_complain(
            CLI_USAGE, "missing argument: postbag %s COMMAND", group);
    help_usage(stderr, group);
    return CLI_USAGE;
}

int main(int argc, char **argv)
{
    static char version[] = "version";
    int wants_help = take_help(&argc, argv);

    if (argc > 1 &&
        (strcmp(argv[1], "--version") == 0 || strcmp(argv[1], "-V") == 0))
        argv[1] = version;
    for (int i = 0; command_table[i].name != NULL; i++) {
        int words = match(&command_table[i], argc, argv);

        if (words > 0)
            return run(
                &command_table[i], wants_help, argc - words, argv + words);
    }
    return explain(wants_help, argc, argv);
}
