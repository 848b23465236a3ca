/* SPDX-License-Identifier: MIT */
/*
 * The command postbag.  It uses the public headers only, so whatever it does
 * any program can do.  Each command is one function of the table in commands.c;
 * this file finds it, and has what they say when something goes wrong.
 */
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "commands.h"
#include "common/cli.h"
#include "common/journal.h"
#include "common/progress.h"
#include "help.h"
#include "postbag/linux.h"

static const char *running = "postbag";
static char complaint[512];

int cli_complain(int exit_code, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(complaint, sizeof(complaint), format, args);
    va_end(args);
    progress_end();
    journal_plain(running, complaint);
    return exit_code;
}

const char *cli_last_complaint(void)
{
    return complaint;
}

int cli_errno(int exit_code, const char *what)
{
    /* only the main thread comes here */
    const char *why = strerror(errno); /* NOLINT(concurrency-mt-unsafe) */

    return cli_complain(exit_code, "%s: %s", what, why);
}

static int exit_of(int err)
{
    switch (err) {
    case POSTBAG_EINVAL:
        return CLI_USAGE;
    case POSTBAG_ENOTFOUND:
        return CLI_NOT_FOUND;
    case POSTBAG_EBUSY:
        return CLI_LOCKED;
    case POSTBAG_EREFUSED:
        return CLI_REFUSED;
    default:
        return CLI_ERROR;
    }
}

int cli_fail(const char *what, const struct postbag_fault *fault)
{
    if (fault->code == POSTBAG_EBUSY)
        return cli_complain(CLI_LOCKED,
            "%s: locked by another process for too long (see --wait), or for"
            " good (option single_process)",
            what);
    return cli_complain(exit_of(fault->code), "%s: %s", what, fault->text);
}

int cli_undone(
    const char *what, const char *look, const struct postbag_fault *fault)
{
    if (fault->code != POSTBAG_EIO)
        return cli_fail(what, fault);
    return cli_complain(
        CLI_UNKNOWN, "unknown whether it was done: %s; %s", fault->text, look);
}

/* Anything but y or yes is no, also the end of the input. */
static int says_yes(void)
{
    char answer[8] = "";

    return fgets(answer, sizeof(answer), stdin) != NULL &&
           (strcmp(answer, "y\n") == 0 || strcmp(answer, "yes\n") == 0);
}

int cli_agree(const struct args *args, const char *what)
{
    if (args->yes)
        return CLI_OK;
    if (!isatty(STDIN_FILENO) || !isatty(STDERR_FILENO))
        return cli_complain(CLI_USAGE, "%s: add --yes", what);
    (void)fprintf(stderr, "%s: %s.  Do it? [y/N] ", running, what);
    (void)fflush(stderr);
    return says_yes() ? CLI_OK : cli_complain(CLI_ERROR, "nothing was done");
}

struct postbag_admin_config cli_config(
    const struct args *args, unsigned writable)
{
    const struct postbag_admin_config config = {
        .struct_size = sizeof(config),
        .db_path = args->words[0],
        .port = postbag_linux_port(),
        .writable = writable,
        .busy_ms = (uint32_t)args->wait_ms,
        .page_bytes = (size_t)args->page_size,
        .single_process = (uint32_t)args->single_process,
        .sector_padding = (uint32_t)args->sector_padding,
    };

    return config;
}

int cli_find(const struct args *args)
{
    struct stat s;

    if (stat(args->words[0], &s) == 0)
        return S_ISREG(s.st_mode) ? CLI_OK
                                  : cli_complain(CLI_ERROR, "%s: is not a file",
                                        args->words[0]);
    if (errno != ENOENT)
        return cli_errno(CLI_ERROR, args->words[0]);
    return cli_complain(CLI_NOT_FOUND,
        "%s: No such file or directory; postbag init creates a database",
        args->words[0]);
}

int cli_open(
    struct postbag_admin **out, const struct args *args, unsigned writable)
{
    const struct postbag_admin_config config = cli_config(args, writable);
    struct postbag_fault why = {0};
    int code = cli_find(args);

    *out = NULL;
    if (code != CLI_OK)
        return code;
    if (postbag_admin_open(out, &config, &why) != POSTBAG_OK)
        return cli_fail(config.db_path, &why);
    return CLI_OK;
}

int cli_version(const struct args *args)
{
    (void)args;
    (void)printf(
        "postbag %s, schema %d\n", postbag_version(), POSTBAG_SCHEMA_VERSION);
    return CLI_OK;
}

static int is_group(const char *word)
{
    for (int i = 0; i < group_count; i++)
        if (strcmp(groups[i].name, word) == 0)
            return 1;
    return 0;
}

/* How many words of argv name the command; 0: none. */
static int match(const struct command *command, int argc, char **argv)
{
    const char *space = strchr(command->name, ' ');
    size_t len =
        space == NULL ? strlen(command->name) : (size_t)(space - command->name);

    if (argc < 2 || strlen(argv[1]) != len ||
        strncmp(argv[1], command->name, len) != 0)
        return 0;
    if (space == NULL)
        return 1;
    return argc > 2 && strcmp(argv[2], space + 1) == 0 ? 2 : 0;
}

/* Has a line on stderr said what is wrong?  What verify finds is output. */
static int is_told(int code)
{
    return code != CLI_OK && code != CLI_UNSOUND;
}

static int finish_output(int code)
{
    if (fflush(stdout) != 0)
        return cli_errno(CLI_ERROR, "output");
    /* by now errno is of something else */
    if (ferror(stdout))
        return cli_complain(CLI_ERROR, "output: not all of it was written");
    return code;
}

static int run(
    const struct command *command, int wants_help, int argc, char **argv)
{
    static char name[32];
    struct args args;
    int code;

    (void)snprintf(name, sizeof(name), "postbag %s", command->name);
    running = name;
    argv[0] = name; /* getopt's messages begin with it */
    code = wants_help ? CLI_OK : args_parse(&args, command, argc, argv);
    if (code != 0)
        return command->exits == NULL ? CHECK_UNKNOWN : code;
    if (wants_help || args.help)
        help_command(command);
    else
        code = command->run(&args);
    return is_told(code) ? code : finish_output(code);
}

/* Before, between and behind the words of a command --help is of that command
 * or group; what follows them is getopt's. */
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

/* The words name no command. */
static int explain(int wants_help, int argc, char **argv)
{
    const char *group = argc > 1 && is_group(argv[1]) ? argv[1] : NULL;

    if (wants_help && argc == (group == NULL ? 1 : 2)) {
        help_usage(stdout, group);
        return CLI_OK;
    }
    if (group != NULL && argc == 2)
        (void)cli_complain(
            CLI_USAGE, "something is missing: postbag %s COMMAND", group);
    else if (argc > 1)
        (void)cli_complain(CLI_USAGE, "there is no command \"%s%s%s\"", argv[1],
            argc > 2 ? " " : "", argc > 2 ? argv[2] : "");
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
    for (int i = 0; i < command_count; i++) {
        int words = match(&commands[i], argc, argv);

        if (words > 0)
            return run(&commands[i], wants_help, argc - words, argv + words);
    }
    return explain(wants_help, argc, argv);
}
