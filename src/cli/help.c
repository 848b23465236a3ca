/* SPDX-License-Identifier: MIT */
/* See help.h.  That of a command fits a screen of 24 lines of 80 columns. */
#include "help.h"

#include <string.h>

#include "command_table.h"
#include "flags.h"

enum { WIDTH = 80, LEFT = 26 };

/* From this column on, and where one line is not enough below it. */
static void put_wrapped(FILE *to, const char *text, int at)
{
    int column = at;

    while (*text != '\0') {
        int len = (int)strcspn(text, " ");

        if (column > at && column + 1 + len > WIDTH) {
            (void)fprintf(to, "\n%*s", at, "");
            column = at;
        } else if (column > at) {
            (void)fputc(' ', to);
            column++;
        }
        (void)fprintf(to, "%.*s", len, text);
        column += len;
        text += len;
        text += strspn(text, " ");
    }
    (void)fputc('\n', to);
}

/* ---- one command ------------------------------------------------------- */

static void put_flag(const struct flag *f, const struct flag_use *use)
{
    char left[48];
    char text[256];

    (void)snprintf(left, sizeof(left), "%c%c%s--%s %s", f->letter ? '-' : ' ',
        f->letter ? f->letter : ' ', f->letter ? ", " : "  ", f->name,
        use->value);
    (void)printf("  %-*s ", LEFT, left);
    put_wrapped(stdout, flag_help(text, sizeof(text), use), 2 + LEFT + 1);
}

void help_command(const struct command *command)
{
    (void)printf("Usage: postbag %s%s%s [options]\nExample: %s\n\n%s\n\n",
        command->name, command->words[0] == '\0' ? "" : " ", command->words,
        command->example, command->help);
    for (int i = 0; i < flag_count; i++) {
        const struct flag_use use = flag_use(&flags[i], command);

        if (flag_is_of(&flags[i], command))
            put_flag(&flags[i], &use);
    }
}

/* ---- all of them ------------------------------------------------------- */

static void put_command(FILE *to, const struct command *command)
{
    char left[48];

    (void)snprintf(left, sizeof(left), "%s %s", command->name, command->words);
    (void)fprintf(to, "  %-24s %.*s\n", left, (int)strcspn(command->help, "\n"),
        command->help);
}

/* One line for all of them, what they do in one word each. */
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
    (void)fprintf(to, "  %-36s %s\n", left, group->help);
}

static void put_exits(FILE *to)
{
    char text[160] = "Exit codes:";

    for (int i = 0; i < EXITS; i++) {
        size_t len = strlen(text);

        (void)snprintf(text + len, sizeof(text) - len, "%s %d %s",
            i == 0 ? "" : ",", i, exit_rows[i].name);
    }
    put_wrapped(to, text, 0);
}

void help_usage(FILE *to, const char *group)
{
    (void)fprintf(to,
        "Usage: postbag %s%sCOMMAND ...   (DB is the database; see COMMAND "
        "--help)\n",
        group == NULL ? "" : group, group == NULL ? "" : " ");
    for (int i = 0; command_table[i].name != NULL; i++)
        if (command_word(&command_table[i], group) != NULL)
            put_command(to, &command_table[i]);
    for (int i = 0; i < group_count && group == NULL; i++)
        put_group(to, &groups[i]);
    put_exits(to);
}
