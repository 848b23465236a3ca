/* SPDX-License-Identifier: MIT */
/* The postbag command: finds the command in command_table.c and runs it. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/lesser.h"
#include "command_table.h"
#include "common/error.h"
#include "flags.h"
#include "help.h"
#include "state/locate.h"

/* ---- running a command ------------------------------------------------- */

static int run(
    const struct command *command, int wants_help, int argc, char **argv)
{
    static char name[32];
    struct args args;
    int code;

    (void)snprintf(name, sizeof(name), "postbag %s", command->name);
    cli_set_name(name);
    argv[0] = name; /* getopt starts its error messages with argv[0] */
    code = wants_help ? CLI_OK : args_parse(&args, command, argc, argv);
    if (code == CLI_OK && !wants_help && args.is_db_in_config)
        code = locate_database(&args);
    if (code != 0)
        return command->exits == NULL ? CHECK_UNKNOWN : code;
    if (wants_help || args.help)
        help_command(command);
    else
        code = command->run(&args);
    /* Check that the output was written, unless the command has failed and so has
     * already printed an error.  CLI_UNSOUND does not count as a failure here.  It
     * means that verify, doctor or salvage has printed findings to stdout. */
    if (code != CLI_OK && code != CLI_UNSOUND)
        return code;
    if (fflush(stdout) != 0)
        return cli_errno(CLI_ERROR, "output");
    /* An earlier write may have failed.  Its errno is lost by now, so the
     * message gives no cause. */
    if (ferror(stdout))
        return cli_error(
            CLI_ERROR, "output: the write failed, so it is incomplete");
    return code;
}

/* ---- an unknown command ------------------------------------------------ */

enum { LONGEST = 16, FAR = 100 };

static int is_same(char typed, char c)
{
    return tolower((unsigned char)typed) == c;
}

/* Return the edit distance between `typed` and `word`: how many letters must be
 * added, removed, changed or swapped with a neighbour. */
static int edits(const char *typed, int n, const char *word, int m)
{
    int d[LONGEST + 1][LONGEST + 1];

    for (int i = 0; i <= n; i++)
        for (int j = 0; j <= m; j++) {
            if (i == 0 || j == 0) {
                d[i][j] = i + j;
                continue;
            }
            d[i][j] = (int)lesser(lesser(d[i - 1][j], d[i][j - 1]) + 1,
                d[i - 1][j - 1] + !is_same(typed[i - 1], word[j - 1]));
            if (i > 1 && j > 1 && is_same(typed[i - 1], word[j - 2]) &&
                is_same(typed[i - 2], word[j - 1]))
                d[i][j] = (int)lesser(d[i][j], d[i - 2][j - 2] + 1);
        }
    return d[n][m];
}

/* Return the edit distance from `typed` to the first word of `name`.  Returns FAR
 * if the distance is too large for a typing mistake. */
static int distance(const char *typed, const char *name)
{
    size_t n = strlen(typed);
    size_t m = strcspn(name, " ");
    int count;

    if (n == 0 || n > LONGEST || m > LONGEST)
        return FAR;
    if (strcasecmp(typed, "list") == 0 && strcmp(name, "ls") == 0)
        return 0;
    if (n > 1 && n < m && strncasecmp(typed, name, n) == 0)
        return 1;
    count = edits(typed, (int)n, name, (int)m);
    return count <= (n > 4 ? 2 : 1) ? count : FAR;
}

/* Rate how close the typed words `first` and `second` are to the command `name`.
 * A lower score is closer, and FAR or more means no match.  If both words match,
 * the score is the sum of their distances.  A match of a single word scores twice
 * its distance, plus a small penalty. */
static int score(const char *name, const char *first, const char *second)
{
    const char *space = strchr(name, ' ');
    int is_group = group_find(first) != NULL;
    int both;

    if (space == NULL)
        return is_group ? FAR : 2 * distance(first, name) + 1;
    if (is_group && distance(first, name) != 0)
        return FAR;
    both = distance(first, name) + distance(second, space + 1);
    if (both < FAR)
        return both;
    /* The user may have typed only the command's second word, such as "requeue"
     * for "dead requeue". */
    return is_group ? FAR : 2 * distance(first, space + 1) + 2;
}

/* The command names that are closest so far to what the user typed, formatted as
 * `"a" or "b"`. */
struct closest {
    char names[160];
    int score;
};

static void consider(struct closest *c, const char *name, int points)
{
    size_t len = points < c->score ? 0 : strlen(c->names);

    if (points >= FAR || points > c->score)
        return;
    c->score = points;
    (void)snprintf(c->names + len, sizeof(c->names) - len, "%s\"%s\"",
        len == 0 ? "" : " or ", name);
}

/* Report an unknown command, and suggest the closest names.  `first` and `second`
 * are the words that the user typed; `second` may be "".  If `first` names a
 * group of commands such as "dead", then `group` is set and the message quotes
 * both words.  Otherwise `group` is NULL and the message quotes only `first`. */
static int reject_command(
    const char *group, const char *first, const char *second)
{
    const char *space = group == NULL ? "" : " ";
    struct closest c = {.score = FAR};

    for (const struct command *k = command_table; k->name != NULL; k++)
        consider(&c, k->name, score(k->name, first, second));
    for (int i = 0; i < group_count; i++)
        consider(&c, groups[i].name, score(groups[i].name, first, second));
    if (c.score < FAR)
        return cli_error(CLI_USAGE,
            "unknown command \"%s%s%s\"; did you mean %s?", first, space,
            group == NULL ? "" : second, c.names);
    return cli_error(CLI_USAGE,
        "unknown command \"%s%s%s\"; see postbag %s%s--help", first, space,
        group == NULL ? "" : second, group == NULL ? "" : group, space);
}

/* Handle arguments that name no command. */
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
        (void)cli_error(
            CLI_USAGE, "missing argument: postbag %s COMMAND", group);
    help_usage(stderr, group);
    return CLI_USAGE;
}

/* ---- finding the command ----------------------------------------------- */

/* Return how many words of argv spell the command's name (1 or 2), or 0 if argv
 * names another command. */
static int match(const struct command *command, int argc, char **argv)
{
    if (argc > 1 && strcmp(argv[1], command->name) == 0)
        return command_word(command, NULL) != NULL;

    const char *word = argc > 2 ? command_word(command, argv[1]) : NULL;

    return word != NULL && strcmp(argv[2], word) == 0 ? 2 : 0;
}

/* Removes a request for help (help, --help or -h) from argv, and returns 1 if there
 * was one.  "help" counts only as the first argument.  --help and -h also count as
 * the second, as in `postbag dead --help ls`.  getopt handles later ones. */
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
