/* SPDX-License-Identifier: MIT */
/* See completion.h. */
#include "completion.h"

#include <stdio.h>
#include <string.h>

#include "common/error.h"
#include "flags.h"

/* What the shell offers for a flag's value or a positional argument. */
enum completed_by { BY_NOTHING, BY_FILES, BY_FOLDERS, BY_LIST };

struct completion {
    enum completed_by by;
    char list[128]; /* BY_LIST: separated by spaces */
};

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

static struct completion completion_of_flag(const struct flag_use *use)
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

/* For the first positional argument. */
static struct completion completion_of_word(const struct command *command)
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

/* Print the first line of text, with the given escapes for ' and ]. */
static void completion_text(
    const char *text, const char *quote, const char *bracket)
{
    for (; *text != '\0' && *text != '\n'; text++)
        if (*text == '\'')
            (void)fputs(quote, stdout);
        else if (*text == ']')
            (void)fputs(bracket, stdout);
        else
            (void)putchar(*text);
}

/* ---- bash 4 or later; needs no other scripts ---------------------------- */

static const char bash_head[] =
    "# bash completion for postbag, by: postbag completion bash\n"
    "\n"
    "# $1: a list of words, or FILES, FOLDERS or NOTHING\n"
    "_postbag_reply() {\n"
    "    local how=(-W \"$1\")\n"
    "    case $1 in\n"
    "    NOTHING) return ;;\n"
    "    FILES) how=(-f) ;;\n"
    "    FOLDERS) how=(-d) ;;\n"
    "    esac\n"
    "    [[ ${how[0]} == -W ]] || compopt -o filenames 2>/dev/null\n"
    "    mapfile -t COMPREPLY < <(compgen \"${how[@]}\" -- \"$cur\")\n"
    "}\n";

static const char bash_tail[] =
    "_postbag() {\n"
    "    local cur=${COMP_WORDS[COMP_CWORD]} command=${COMP_WORDS[1]} at=2\n"
    "    local options= words= values= is_first=1\n"
    "    COMPREPLY=()\n"
    "    ((COMP_CWORD > 1)) || command=\n"
    "    if _postbag_group \"$command\" && ((COMP_CWORD > 2)); then\n"
    "        command+=\" ${COMP_WORDS[2]}\" at=3\n"
    "    fi\n"
    "    for ((; at < COMP_CWORD; at++)); do\n"
    "        case ${COMP_WORDS[at]} in\n"
    "        =) ;; # bash makes three words of --option=value\n"
    "        *) if [[ $values ]]; then\n"
    "            values=\n"
    "        elif [[ ${COMP_WORDS[at]} == -* ]]; then\n"
    "            _postbag_command \"$command\" \"${COMP_WORDS[at]}\"\n"
    "        else\n"
    "            is_first=\n"
    "        fi ;;\n"
    "        esac\n"
    "    done\n"
    "    [[ $values ]] || _postbag_command \"$command\" ''\n"
    "    [[ $cur != '=' ]] || cur=\n"
    "    if [[ $values ]]; then\n"
    "        _postbag_reply \"$values\"\n"
    "    elif [[ $cur == -* ]]; then\n"
    "        _postbag_reply \"$options\"\n"
    "    elif [[ $is_first ]]; then\n"
    "        _postbag_reply \"$words\"\n"
    "    fi\n"
    "}\n"
    "\n"
    "complete -F _postbag postbag\n";

static void bash_completion(const struct completion *c)
{
    static const char *const names[] = {[BY_NOTHING] = "NOTHING",
        [BY_FILES] = "FILES",
        [BY_FOLDERS] = "FOLDERS"};

    (void)printf("'%s'", c->by == BY_LIST ? c->list : names[c->by]);
}

/* The commands of a group, or with NULL the top-level commands and groups. */
static void bash_names(const struct command *commands, const char *group)
{
    const char *before = "";

    (void)printf("words='");
    for (int i = 0; commands[i].name != NULL; i++) {
        const char *word = command_word(&commands[i], group);

        if (word == NULL)
            continue;
        (void)printf("%s%s", before, word);
        before = " ";
    }
    for (int i = 0; i < group_count && group == NULL; i++)
        (void)printf(" %s", groups[i].name);
    (void)printf("'");
}

static void bash_groups(void)
{
    (void)printf("\n_postbag_group() {\n    case $1 in\n");
    for (int i = 0; i < group_count; i++)
        (void)printf("    %s) ;;\n", groups[i].name);
    (void)printf("    *) return 1 ;;\n    esac\n}\n");
}

static void bash_options(const struct command *c)
{
    (void)printf("options='");
    for (int i = 0; i < flag_count; i++) {
        if (!flag_is_of(&flags[i], c))
            continue;
        if (flags[i].letter != 0)
            (void)printf("-%c ", flags[i].letter);
        (void)printf("--%s ", flags[i].name);
    }
    (void)printf("'");
}

static void bash_values(const struct command *c)
{
    for (int i = 0; i < flag_count; i++) {
        const struct flag_use use = flag_use(&flags[i], c);
        const struct completion by = completion_of_flag(&use);

        if (!flag_is_of(&flags[i], c) || flags[i].kind == FLAG_SWITCH)
            continue;
        (void)printf("        ");
        if (flags[i].letter != 0)
            (void)printf("-%c | ", flags[i].letter);
        (void)printf("--%s) values=", flags[i].name);
        bash_completion(&by);
        (void)printf(" ;;\n");
    }
}

static void bash_command(const struct command *c)
{
    const struct completion first = completion_of_word(c);

    (void)printf("    '%s')\n        ", c->name);
    bash_options(c);
    (void)printf(" words=");
    bash_completion(&first);
    (void)printf("\n        case $2 in\n");
    bash_values(c);
    (void)printf("        esac\n        ;;\n");
}

static void bash_script(const struct command *commands)
{
    (void)fputs(bash_head, stdout);
    bash_groups();
    (void)printf("\n# $1: a command; $2: the option before, if it has one\n"
                 "_postbag_command() {\n"
                 "    case $1 in\n    '') ");
    bash_names(commands, NULL);
    (void)printf(" options='-h --help' ;;\n");
    for (int i = 0; i < group_count; i++) {
        (void)printf("    %s) ", groups[i].name);
        bash_names(commands, groups[i].name);
        (void)printf(" options='-h --help' ;;\n");
    }
    for (int i = 0; commands[i].name != NULL; i++)
        bash_command(&commands[i]);
    (void)printf("    esac\n}\n\n");
    (void)fputs(bash_tail, stdout);
}

/* ---- zsh: a file in $fpath, or a script to source ----------------------- */

static void zsh_text(const char *text)
{
    completion_text(text, "'\\''", "\\]");
}

static void zsh_completion(const struct completion *c)
{
    switch (c->by) {
    case BY_FILES:
        (void)printf("_files");
        break;
    case BY_FOLDERS:
        (void)printf("_files -/");
        break;
    case BY_LIST:
        (void)printf("(%s)", c->list);
        break;
    case BY_NOTHING:
    default:
        (void)printf(" ");
    }
}

/* '(-o --output)'{-o+,--output=}'[help]:FORMAT:(a b)' */
static void zsh_flag(const struct flag *f, const struct command *c)
{
    const struct flag_use use = flag_use(f, c);
    const struct completion by = completion_of_flag(&use);
    const char *letter_end = f->kind == FLAG_SWITCH ? "" : "+";
    const char *end = f->kind == FLAG_SWITCH ? "" : "=";

    (void)printf(" \\\n            ");
    if (f->letter == 0)
        (void)printf("'--%s%s[", f->name, end);
    else
        (void)printf("'(-%c --%s)'{-%c%s,--%s%s}'[", f->letter, f->name,
            f->letter, letter_end, f->name, end);
    zsh_text(use.help);
    (void)putchar(']');
    if (f->kind != FLAG_SWITCH) {
        (void)printf(":%s:", use.value);
        zsh_completion(&by);
    }
    (void)putchar('\'');
}

static void zsh_command(const struct command *c)
{
    const struct completion first = completion_of_word(c);

    (void)printf("    '%s')\n        _arguments -s -S", c->name);
    for (int i = 0; i < flag_count; i++)
        if (flag_is_of(&flags[i], c))
            zsh_flag(&flags[i], c);
    if (first.by != BY_NOTHING) {
        (void)printf(" \\\n            '1:%s:",
            first.by == BY_LIST ? "word" : "database");
        zsh_completion(&first);
        (void)putchar('\'');
    }
    (void)printf("\n        ;;\n");
}

static void zsh_name(const char *name, const char *help)
{
    (void)printf("            '%s:", name);
    zsh_text(help);
    (void)printf("'\n");
}

/* The commands of a group, or with NULL the top-level commands and groups. */
static void zsh_names(const struct command *commands, const char *group)
{
    (void)printf("        commands=(\n");
    for (int i = 0; commands[i].name != NULL; i++) {
        const char *word = command_word(&commands[i], group);

        if (word != NULL)
            zsh_name(word, commands[i].help);
    }
    for (int i = 0; i < group_count && group == NULL; i++)
        zsh_name(groups[i].name, groups[i].help);
    (void)printf("        )\n");
}

static void zsh_group(const struct command *commands, const struct group *g)
{
    (void)printf("    %s)\n", g->name);
    zsh_names(commands, g->name);
    (void)printf("        if (( CURRENT == 3 )); then\n"
                 "            _describe command commands\n"
                 "            return\n"
                 "        fi\n"
                 "        command+=\" $words[3]\"\n"
                 "        shift words\n"
                 "        (( CURRENT-- ))\n"
                 "        ;;\n");
}

static void zsh_script(const struct command *commands)
{
    (void)printf("#compdef postbag\n"
                 "# zsh completion for postbag, by: postbag completion zsh\n\n"
                 "_postbag() {\n"
                 "    local command=$words[2]\n"
                 "    local -a commands\n"
                 "    if (( CURRENT == 2 )); then\n");
    zsh_names(commands, NULL);
    (void)printf("        _describe command commands\n"
                 "        return\n"
                 "    fi\n"
                 "    case $command in\n");
    for (int i = 0; i < group_count; i++)
        zsh_group(commands, &groups[i]);
    (void)printf("    esac\n"
                 "    shift words\n"
                 "    (( CURRENT-- ))\n"
                 "    case $command in\n");
    for (int i = 0; commands[i].name != NULL; i++)
        zsh_command(&commands[i]);
    (void)printf("    esac\n"
                 "}\n\n"
                 "if [[ $funcstack[1] == _postbag ]]; then\n"
                 "    _postbag \"$@\"\n"
                 "else\n"
                 "    compdef _postbag postbag\n"
                 "fi\n");
}

/* ---- fish 3 ------------------------------------------------------------- */

static const char fish_head[] =
    "# fish completion for postbag, by: postbag completion fish\n"
    "\n"
    "function __postbag_is -d 'Test whether these are all previous words'\n"
    "    set -l words (commandline -opc)\n"
    "    test \"$words[2..]\" = \"$argv\"\n"
    "end\n"
    "\n"
    "function __postbag_begins -d 'Test whether these are the first words'\n"
    "    set -l words (commandline -opc)\n"
    "    set -l last (math 1 + (count $argv))\n"
    "    test (count $words) -ge $last\n"
    "    and test \"$words[2..$last]\" = \"$argv\"\n"
    "end\n"
    "\n"
    "complete -c postbag -f\n";

static void fish_help(const char *help)
{
    (void)printf(" -d '");
    completion_text(help, "\\'", "]");
    (void)printf("'\n");
}

static void fish_completion(const struct completion *c)
{
    switch (c->by) {
    case BY_FILES:
        (void)printf(" -F");
        break;
    case BY_FOLDERS:
        (void)printf(" -f -a '(__fish_complete_directories)'");
        break;
    case BY_LIST:
        (void)printf(" -f -a '%s'", c->list);
        break;
    case BY_NOTHING:
    default:
        (void)printf(" -f");
    }
}

static void fish_flag(const struct flag *f, const struct command *c)
{
    const struct flag_use use = flag_use(f, c);
    const struct completion by = completion_of_flag(&use);

    (void)printf("complete -c postbag -n '__postbag_begins %s'", c->name);
    if (f->letter != 0)
        (void)printf(" -s %c", f->letter);
    (void)printf(" -l %s", f->name);
    if (f->kind != FLAG_SWITCH) {
        (void)printf(" -r");
        fish_completion(&by);
    }
    fish_help(use.help);
}

static void fish_command(const struct command *c)
{
    const struct completion first = completion_of_word(c);
    const char *space = strchr(c->name, ' ');

    (void)printf("\ncomplete -c postbag -n '__postbag_is%s%.*s' -a %s",
        space == NULL ? "" : " ", space == NULL ? 0 : (int)(space - c->name),
        c->name, space == NULL ? c->name : space + 1);
    fish_help(c->help);
    for (int i = 0; i < flag_count; i++)
        if (flag_is_of(&flags[i], c))
            fish_flag(&flags[i], c);
    if (first.by == BY_NOTHING)
        return;
    (void)printf("complete -c postbag -n '__postbag_begins %s'", c->name);
    fish_completion(&first);
    (void)putchar('\n');
}

static void fish_script(const struct command *commands)
{
    (void)fputs(fish_head, stdout);
    for (int i = 0; i < group_count; i++) {
        (void)printf(
            "complete -c postbag -n '__postbag_is' -a %s", groups[i].name);
        fish_help(groups[i].help);
    }
    for (int i = 0; commands[i].name != NULL; i++)
        fish_command(&commands[i]);
}

int completion_print(const struct command *commands, const char *shell)
{
    if (strcmp(shell, "bash") == 0)
        bash_script(commands);
    else if (strcmp(shell, "zsh") == 0)
        zsh_script(commands);
    else if (strcmp(shell, "fish") == 0)
        fish_script(commands);
    else
        return cli_complain(
            CLI_USAGE, "unknown shell \"%s\": choose one of " SHELLS, shell);
    return CLI_OK;
}
