/* SPDX-License-Identifier: MIT */
/* See completion.h. */
#include "completion.h"

#include <stdio.h>
#include <string.h>

#include "common/error.h"
#include "flags.h"

/* What to offer for a flag's value or a positional argument, in the syntax of
 * each shell. */
struct offer {
    /* The argument's description in zsh, or NULL if there is nothing to offer. */
    const char *noun;
    char bash[128], zsh[160], fish[160];
};

static const struct offer nothing = {NULL, "NOTHING", " ", "-f"};
static const struct offer files = {"database", "FILES", "_files", "-F"};
static const struct offer folders = {"database", "FOLDERS", "_files -/",
    "-f -a '(__fish_complete_directories)'"};

/* Build an offer of the words in `values`, which is a list such as "a, b, c". */
static struct offer offer_list(const char *values)
{
    struct offer o = {.noun = "word"};
    size_t len = 0;

    for (; *values != '\0' && len < sizeof(o.bash) - 1; values++)
        if (*values != ',')
            o.bash[len++] = *values;
    (void)snprintf(o.zsh, sizeof(o.zsh), "(%.*s)", (int)len, o.bash);
    (void)snprintf(o.fish, sizeof(o.fish), "-f -a '%.*s'", (int)len, o.bash);
    return o;
}

static struct offer offer_for_flag(const struct flag_use *use)
{
    if (use->values != NULL)
        return offer_list(use->values);
    if (strcmp(use->value, "FILE") == 0 || strcmp(use->value, "OUT") == 0)
        return files;
    return strcmp(use->value, "DIR") == 0 ? folders : nothing;
}

/* Only the first positional argument is completed. */
static struct offer offer_for_word(const struct command *command)
{
    if (strcmp(command->words, "SHELL") == 0)
        return offer_list(SHELLS);
    if (strcmp(command->words, "DIR") == 0)
        return folders;
    return strstr(command->words, "DB") != NULL ? files : nothing;
}

/* Return the first line of `text`, with each ' replaced by `quote` and each ] by
 * `bracket`.  The result is valid until the next call. */
static const char *escaped(
    const char *text, const char *quote, const char *bracket)
{
    enum { MAX_LEN = 500, MAX_ESCAPE = 4 };
    static char line[MAX_LEN + MAX_ESCAPE];
    size_t len = 0;

    for (; *text != '\0' && *text != '\n' && len < MAX_LEN; text++)
        if (*text == '\'' || *text == ']')
            len += (size_t)snprintf(line + len, sizeof(line) - len, "%s",
                *text == ']' ? bracket : quote);
        else
            line[len++] = *text;
    line[len] = '\0';
    return line;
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

/* Print the bash case that offers the commands of `group`.  If `group` is NULL,
 * it offers the one-word commands and the group names. */
static void bash_names(const struct command *commands, const char *group)
{
    const char *before = "";

    (void)printf("    %s) words='", group == NULL ? "''" : group);
    for (const struct command *c = commands; c->name != NULL; c++)
        if (command_word(c, group) != NULL) {
            (void)printf("%s%s", before, command_word(c, group));
            before = " ";
        }
    for (int i = 0; i < group_count && group == NULL; i++)
        (void)printf(" %s", groups[i].name);
    (void)puts("' options='-h --help' ;;");
}

static void bash_command(const struct command *c)
{
    const struct flag *f = NULL;

    (void)printf("    '%s')\n        options='", c->name);
    while ((f = flag_next(c, f)) != NULL) {
        if (f->letter != 0)
            (void)printf("-%c ", f->letter);
        (void)printf("--%s ", f->name);
    }
    (void)printf("' words='%s'\n        case $2 in\n", offer_for_word(c).bash);
    while ((f = flag_next(c, f)) != NULL) {
        const struct flag_use use = flag_use(f, c);
        const char letter[] = {'-', f->letter, ' ', '|', ' ', '\0'};

        if (f->kind != FLAG_SWITCH)
            (void)printf("        %s--%s) values='%s' ;;\n",
                f->letter != 0 ? letter : "", f->name,
                offer_for_flag(&use).bash);
    }
    (void)puts("        esac\n        ;;");
}

static void bash_script(const struct command *commands)
{
    (void)printf("%s\n_postbag_group() {\n    case $1 in\n", bash_head);
    for (int i = 0; i < group_count; i++)
        (void)printf("    %s) ;;\n", groups[i].name);
    (void)puts("    *) return 1 ;;\n    esac\n}\n\n"
               "# $1: a command; $2: the option before, if it has one\n"
               "_postbag_command() {\n"
               "    case $1 in");
    bash_names(commands, NULL);
    for (int i = 0; i < group_count; i++)
        bash_names(commands, groups[i].name);
    for (const struct command *c = commands; c->name != NULL; c++)
        bash_command(c);
    (void)printf("    esac\n}\n\n%s", bash_tail);
}

/* ---- zsh: a file in $fpath, or a script to source ----------------------- */

static const char *zsh_text(const char *text)
{
    return escaped(text, "'\\''", "\\]");
}

/* Print the zsh case that completes one command.  Each flag becomes a line such
 * as '(-o --output)'{-o+,--output=}'[help]:FORMAT:(a b)'. */
static void zsh_command(const struct command *c)
{
    const struct offer first = offer_for_word(c);
    const struct flag *f = NULL;

    (void)printf("    '%s')\n        _arguments -s -S", c->name);
    while ((f = flag_next(c, f)) != NULL) {
        const struct flag_use use = flag_use(f, c);
        const char *letter_end = f->kind == FLAG_SWITCH ? "" : "+";
        const char *end = f->kind == FLAG_SWITCH ? "" : "=";

        (void)printf(" \\\n            ");
        if (f->letter == 0)
            (void)printf("'--%s%s", f->name, end);
        else
            (void)printf("'(-%c --%s)'{-%c%s,--%s%s}'", f->letter, f->name,
                f->letter, letter_end, f->name, end);
        if (f->kind == FLAG_SWITCH)
            (void)printf("[%s]'", zsh_text(use.help));
        else
            (void)printf("[%s]:%s:%s'", zsh_text(use.help), use.value,
                offer_for_flag(&use).zsh);
    }
    if (first.noun != NULL)
        (void)printf(" \\\n            '1:%s:%s'", first.noun, first.zsh);
    (void)puts("\n        ;;");
}

/* Print a zsh array of the commands of `group`.  If `group` is NULL, the array
 * has the one-word commands and the group names. */
static void zsh_names(const struct command *commands, const char *group)
{
    (void)puts("        commands=(");
    for (const struct command *c = commands; c->name != NULL; c++)
        if (command_word(c, group) != NULL)
            (void)printf("            '%s:%s'\n", command_word(c, group),
                zsh_text(c->help));
    for (int i = 0; i < group_count && group == NULL; i++)
        (void)printf(
            "            '%s:%s'\n", groups[i].name, zsh_text(groups[i].help));
    (void)puts("        )");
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
    for (int i = 0; i < group_count; i++) {
        (void)printf("    %s)\n", groups[i].name);
        zsh_names(commands, groups[i].name);
        (void)printf("        if (( CURRENT == 3 )); then\n"
                     "            _describe command commands\n"
                     "            return\n"
                     "        fi\n"
                     "        command+=\" $words[3]\"\n"
                     "        shift words\n"
                     "        (( CURRENT-- ))\n"
                     "        ;;\n");
    }
    (void)printf("    esac\n"
                 "    shift words\n"
                 "    (( CURRENT-- ))\n"
                 "    case $command in\n");
    for (const struct command *c = commands; c->name != NULL; c++)
        zsh_command(c);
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

static const char *fish_text(const char *text)
{
    return escaped(text, "\\'", "]");
}

static void fish_command(const struct command *c)
{
    const struct offer first = offer_for_word(c);
    const char *space = strchr(c->name, ' ');
    const struct flag *f = NULL;

    (void)printf(
        "\ncomplete -c postbag -n '__postbag_is%s%.*s' -a %s -d '%s'\n",
        space == NULL ? "" : " ", space == NULL ? 0 : (int)(space - c->name),
        c->name, space == NULL ? c->name : space + 1, fish_text(c->help));
    while ((f = flag_next(c, f)) != NULL) {
        const struct flag_use use = flag_use(f, c);

        (void)printf("complete -c postbag -n '__postbag_begins %s'", c->name);
        if (f->letter != 0)
            (void)printf(" -s %c", f->letter);
        (void)printf(" -l %s", f->name);
        if (f->kind != FLAG_SWITCH)
            (void)printf(" -r %s", offer_for_flag(&use).fish);
        (void)printf(" -d '%s'\n", fish_text(use.help));
    }
    if (first.noun != NULL)
        (void)printf("complete -c postbag -n '__postbag_begins %s' %s\n",
            c->name, first.fish);
}

static void fish_script(const struct command *commands)
{
    (void)fputs(fish_head, stdout);
    for (int i = 0; i < group_count; i++)
        (void)printf("complete -c postbag -n '__postbag_is' -a %s -d '%s'\n",
            groups[i].name, fish_text(groups[i].help));
    for (const struct command *c = commands; c->name != NULL; c++)
        fish_command(c);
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
        return cli_error(
            CLI_USAGE, "unknown shell \"%s\": choose one of " SHELLS, shell);
    return CLI_OK;
}
