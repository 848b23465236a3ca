/* SPDX-License-Identifier: MIT */
/* The command completion, and what the scripts have in common. */
#include <stdio.h>
#include <string.h>

#include "common/cli.h"
#include "completion.h"

/* "a, b" becomes "a b". */
static void set_list(struct completion *out, const char *values)
{
    size_t len = 0;

    out->by = BY_LIST;
    for (; *values != '\0' && len < sizeof(out->list) - 1; values++)
        if (*values != ',')
            out->list[len++] = *values;
    out->list[len] = '\0';
}

struct completion completion_of_flag(const struct flag_use *use)
{
    struct completion c = {.by = BY_NOTHING};

    if (use->values != NULL)
        set_list(&c, use->values);
    else if (strcmp(use->value, "FILE") == 0 || strcmp(use->value, "OUT") == 0)
        c.by = BY_FILES;
    else if (strcmp(use->value, "DIR") == 0)
        c.by = BY_FOLDERS;
    return c;
}

struct completion completion_of_word(const struct command *command)
{
    struct completion c = {.by = BY_NOTHING};

    if (strcmp(command->words, "SHELL") == 0)
        set_list(&c, SHELLS);
    else if (strcmp(command->words, "DIR") == 0)
        c.by = BY_FOLDERS;
    else if (strstr(command->words, "DB") != NULL)
        c.by = BY_FILES;
    return c;
}

void completion_text(const char *text, const char *quote, const char *bracket)
{
    for (; *text != '\0' && *text != '\n'; text++)
        if (*text == '\'')
            (void)fputs(quote, stdout);
        else if (*text == ']')
            (void)fputs(bracket, stdout);
        else
            (void)putchar(*text);
}

int cli_completion(const struct args *args)
{
    const char *shell = args->words[0];

    if (strcmp(shell, "bash") == 0)
        completion_bash();
    else if (strcmp(shell, "zsh") == 0)
        completion_zsh();
    else if (strcmp(shell, "fish") == 0)
        completion_fish();
    else
        return cli_complain(CLI_USAGE,
            "there is completion for " SHELLS ", not for \"%s\"", shell);
    return CLI_OK;
}
