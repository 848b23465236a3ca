/* SPDX-License-Identifier: MIT */
/* See help.h.  A command's help fits a screen of 24 lines of 80 columns. */
#include "help.h"

#include <string.h>

#include "command_table.h"
#include "flags.h"

enum { WIDTH = 80, LEFT = 26 };
enum { TITLE_WIDTH = 9, NAME_WIDTH = 20, GROUP_NAME_WIDTH = 24 };

/* Print text from column `at`, and wrap further lines to the same column. */
static void put_wrapped(const char *text, int at)
{
    int column = at;

    while (*text != '\0') {
        int len = (int)strcspn(text, " ");

        if (column > at && column + 1 + len > WIDTH) {
            (void)printf("\n%*s", at, "");
            column = at;
        } else if (column > at) {
            (void)putchar(' ');
            column++;
        }
        (void)printf("%.*s", len, text);
        column += len;
        text += len;
        text += strspn(text, " ");
    }
    (void)putchar('\n');
}

/* ---- one command ------------------------------------------------------- */

void help_command(const struct command *command)
{
    const struct flag *f = NULL;

    (void)printf("Usage: postbag %s%s%s [options]\nExample: %s\n\n%s\n\n",
        command->name, command->words[0] == '\0' ? "" : " ", command->words,
        command->example, command->help);
    while ((f = flag_next(command, f)) != NULL) {
        const struct flag_use use = flag_use(f, command);
        const char letter[] = {'-', f->letter, ',', '\0'};
        char left[48];

        (void)snprintf(left, sizeof(left), "%-3s --%s %s",
            f->letter != 0 ? letter : "", f->name, use.value);
        (void)printf("  %-*s ", LEFT, left);
        put_wrapped(flag_help(&use), 2 + LEFT + 1);
    }
}

/* ---- the list of commands ---------------------------------------------- */

static const struct section {
    const char *title;
    const char *names[8]; /* names of commands and command groups */
} sections[] = {
    {"Set up", {"setup", "config", "init", "migrate", "bench"}},
    {"Send", {"put", "relay", "pause", "resume", "dest"}},
    {"Watch", {"status", "top", "check", "metrics"}},
    {"Inspect", {"ls", "tail", "show", "lost", "inbox"}},
    {"Repair", {"doctor", "verify", "dead", "replay"}},
    {"Tidy up", {"archive", "purge", "vacuum"}},
    {"Other", {"completion", "manual", "version"}},
};
enum { SECTIONS = sizeof(sections) / sizeof(sections[0]) };

static void put_command(FILE *to, const struct command *command, int width)
{
    char left[48];

    (void)snprintf(left, sizeof(left), "%s %s", command->name, command->words);
    (void)fprintf(to, "%-*s %.*s\n", width, left,
        (int)strcspn(command->help, "\n"), command->help);
}

/* Print one line for a group of commands: the first word that they share, and then
 * the second word of each. */
static void put_group(FILE *to, const struct group *group)
{
    char left[80];
    size_t len = (size_t)snprintf(left, sizeof(left), "%s", group->name);
    char before = ' ';

    for (int i = 0; command_table[i].name != NULL; i++) {
        const char *word = command_word(&command_table[i], group->name);

        if (word == NULL)
            continue;
        len += (size_t)snprintf(
            left + len, sizeof(left) - len, "%c%s", before, word);
        before = '|';
    }
    (void)fprintf(to, "%-*s  %s\n", NAME_WIDTH - 1, left, group->help);
}

/* Print one section of the command list.  Its title goes into the left margin of
 * the first line, so that it needs no line of its own. */
static void put_section(FILE *to, const struct section *section)
{
    const char *title = section->title;

    for (const char *const *name = section->names; *name != NULL; name++) {
        const struct group *group = group_find(*name);
        const struct command *command = command_table;

        while (command->name != NULL && strcmp(command->name, *name) != 0)
            command++;
        if (group == NULL && command->name == NULL)
            continue;
        (void)fprintf(to, "%-*s", TITLE_WIDTH, title);
        title = "";
        if (group != NULL)
            put_group(to, group);
        else
            put_command(to, command, NAME_WIDTH);
    }
}

void help_usage(FILE *to, const char *group)
{
    (void)fprintf(to,
        "Usage: postbag %s%sCOMMAND ...   (DB is the database; see COMMAND "
        "--help)\n",
        group == NULL ? "" : group, group == NULL ? "" : " ");
    for (int i = 0; group == NULL && i < SECTIONS; i++)
        put_section(to, &sections[i]);
    for (int i = 0; group != NULL && command_table[i].name != NULL; i++)
        if (command_word(&command_table[i], group) != NULL) {
            (void)fputs("  ", to);
            put_command(to, &command_table[i], GROUP_NAME_WIDTH);
        }
    /* The exit codes are listed without commas, so that they fit on one line. */
    (void)fputs("Exit:", to);
    for (int i = 0; i < EXITS; i++)
        (void)fprintf(to, " %d=%s", i, exit_rows[i].name);
    (void)fputc('\n', to);
}
