/* SPDX-License-Identifier: MIT */
/* See manual.h. */
#include "manual.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "common/cli.h"
#include "flags.h"
#include "ini/sections.h"

#define FIRST_PAGE "postbag.1"
#define RELAY_PAGE "postbag-relay.5"

/* ---- text -------------------------------------------------------------- */

/* scdoc takes these characters for markup unless they are escaped. */
#define MARKUP "\\*_`#"

/* Whether a command-line option, such as --all, begins at position `at` of
 * `text`. */
static int is_option(const char *text, const char *at)
{
    const char *name = at + strspn(at, "-");

    return *at == '-' && isalpha((unsigned char)*name) &&
           (at == text || strchr(" \n(", at[-1]) != NULL);
}

/* Print the text, with command-line options in bold.  The bold markup also helps
 * when a line begins with an option: scdoc would take the bare dash for the start
 * of a list item. */
static void put_text(const char *text)
{
    for (const char *at = text; *at != '\0'; at++) {
        if (!is_option(text, at)) {
            (void)printf("%s%c", strchr(MARKUP, *at) != NULL ? "\\" : "", *at);
            continue;
        }
        (void)putchar('*');
        while (isalpha((unsigned char)at[1]) || at[1] == '-')
            (void)putchar(*at++);
        (void)printf("%c*", *at);
    }
}

/* The first line of the command's help.  It is valid until the next call. */
static char *summary(const struct command *c)
{
    static char text[96];

    (void)snprintf(
        text, sizeof(text), "%.*s", (int)strcspn(c->help, "\n"), c->help);
    return text;
}

/* Return the name of the command's man page, such as "postbag-dead-ls".  It is
 * valid until the next call. */
static const char *page_name(const struct command *c)
{
    static char name[48];

    (void)snprintf(name, sizeof(name), "postbag-%s", c->name);
    char *space = strchr(name, ' ');
    if (space != NULL)
        *space = '-';
    return name;
}

static void begin_page(const char *name, int section, const char *purpose)
{
    (void)printf("%s(%d) \"postbag %s\"\n\n# NAME\n\n%s - %s\n", name, section,
        postbag_version(), name, purpose);
}

static void put_exit(const struct exit_row *rows, int code)
{
    (void)printf("*%d*\n\t", code);
    put_text(rows[code].help);
    (void)puts("\n");
}

/* ---- a command --------------------------------------------------------- */

static void put_exits(const struct command *c)
{
    (void)puts("\n# EXIT STATUS\n");
    for (int i = 0; c->exits == NULL && i < CHECK_EXITS; i++)
        put_exit(check_exit_rows, i);
    for (int i = 0; c->exits != NULL && i < EXITS; i++)
        if (i <= CLI_USAGE || strchr(c->exits, '0' + i) != NULL)
            put_exit(exit_rows, i);
}

static void put_command_page(const struct command *c)
{
    const struct flag *f = NULL;
    char *purpose = summary(c);

    purpose[0] = (char)tolower((unsigned char)purpose[0]);
    purpose[strlen(purpose) - 1] = '\0'; /* remove the full stop */
    begin_page(page_name(c), 1, purpose);
    (void)printf("\n# SYNOPSIS\n\n*postbag %s* ", c->name);
    put_text(c->words);
    (void)puts(" [options]\n\n# DESCRIPTION\n");
    put_text(c->help);
    (void)puts("\n\n# OPTIONS\n");
    while ((f = flag_next(c, f)) != NULL) {
        const struct flag_use use = flag_use(f, c);

        if (f->letter != 0)
            (void)printf("*-%c*, ", f->letter);
        if (use.value[0] == '\0')
            (void)printf("*--%s*\n\t", f->name);
        else
            (void)printf("*--%s* _%s_\n\t", f->name, use.value);
        put_text(flag_help(&use));
        (void)puts("\n");
    }
    put_exits(c);
    (void)printf("\n# EXAMPLE\n\n```\n%s\n```\n", c->example);
    (void)puts("\n# SEE ALSO\n\n*postbag*(1), *postbag-relay*(5)");
}

/* ---- the first page ---------------------------------------------------- */

static void put_first_page(const struct command *commands)
{
    begin_page("postbag", 1, "transactional outbox and inbox: SQLite and MQTT");
    (void)puts("\n# SYNOPSIS\n\n*postbag* _COMMAND_ ...");
    (void)puts("\n# DESCRIPTION\n\n"
               "Inspects and manages the outbox and inbox in an application's "
               "SQLite database, with or without a running relay.\n"
               "*postbag relay* sends the queued messages to an MQTT broker.");
    (void)puts("\n# COMMANDS\n");
    for (const struct command *c = commands; c->name != NULL; c++) {
        (void)printf("*postbag %s* ", c->name);
        put_text(c->words);
        (void)printf("\n\t");
        put_text(summary(c));
        (void)printf(" See *%s*(1).\n\n", page_name(c));
    }
    (void)puts("\n# OUTPUT\n\n"
               "Lists and reports are plain text by default.  For scripts, use "
               "*-o*; its field names are stable.\nTimes are UTC.  Control "
               "characters are escaped.  Payloads are shown only on request.");
    (void)puts("\n# EXIT STATUS\n");
    for (int i = 0; i < EXITS; i++)
        put_exit(exit_rows, i);
    (void)puts("\n# ENVIRONMENT\n\n*NO_COLOR*\n"
               "\tIf it is set and not empty, colours are off, as with "
               "*--no-color*.  Colours are used only on terminals.");
    (void)puts("\n# FILES\n\n*/run/postbag*\n"
               "\tThe live state of running relays (option run_dir).\n"
               "*/dev/shm/postbag-UID-XXXXXX*\n"
               "\tThe same, for a user who cannot write /run/postbag.");
    (void)puts("\n# SEE ALSO\n\n*postbag-relay*(5)");
}

/* ---- the configuration of the relay ------------------------------------ */

/* If a text option allows at most this many bytes, we assume that its value is a
 * keyword from a fixed list. */
#define LONGEST_WORD 32

/* Print an option with its range and its default.
 *
 * The range is left out if the value is a keyword, because it would only give the
 * keyword's length.  The default is left out if it is a 0 that stands for "unset".
 * In both cases, the help text says what the user needs to know. */
static void put_option(const struct option_row *o)
{
    const int has_range = !o->is_text || o->max > LONGEST_WORD;
    const int is_unset =
        strcmp(o->standard, "0") == 0 && strstr(o->help, "unset") != NULL;

    (void)printf("*%s*\n\t", o->name);
    put_text(o->help);
    /* In scdoc, "++" breaks the line without ending the paragraph.  The next line
     * keeps the paragraph's indentation, so it needs no leading tab. */
    if (has_range)
        (void)printf("++\n%lu to %lu %s", (unsigned long)o->min,
            (unsigned long)o->max, o->is_text ? "bytes" : o->unit);
    if (o->standard[0] != '\0' && !is_unset) {
        (void)printf("; default: ");
        put_text(o->standard);
    }
    (void)puts("\n");
}

static void put_options(const char *section)
{
    (void)printf("\n# SECTION [%s]\n\n", section);
    for (int i = 0; i < OPTION_COUNT; i++)
        if (strcmp(option_rows[i].section, section) == 0)
            put_option(&option_rows[i]);
}

static void put_relay_page(void)
{
    begin_page("postbag-relay", 5, "configuration file of postbag relay");
    (void)puts(
        "\n# DESCRIPTION\n\n"
        "The file has *key = value* lines in the sections *[postbag]* and "
        "*[mqtt]*, and in sections with a name of your choice.\n"
        "A # or ; after a space starts a comment, except for the # of a topic "
        "filter.  Quotes around a value are removed.  An empty value leaves "
        "the option unset; so does none, for a text option without a default.\n"
        "In client_id, username, psk_identity and source, a # starts a comment "
        "only with a space on both sides, and none is a name.\n"
        "In passwords, will_payload "
        "and paths that exist as written, quotes, # and none are part of the "
        "value, and the relay logs a warning.\n"
        "Durations may be written as 500ms, 90s, 5m, 2h or 7d, sizes as 64K or "
        "16M, and 0 and 1 as false and true.\n"
        "Unknown keys and invalid values are errors.  Only the owner may have "
        "access to a file that contains a password.  The files named by "
        "password_file, key_file and psk_file must give no access to other "
        "users.");
    put_options("postbag");
    put_options("mqtt");
    for (int type = 0; type < SECTION_TYPES; type++) {
        (void)printf("\n# SECTION [%s NAME]\n\n", section_kinds[type].name);
        for (int i = 0; i < section_kinds[type].row_count; i++)
            put_option(&section_kinds[type].rows[i]);
    }
    (void)puts("\n# EXAMPLE\n\n```\n"
               "[postbag]\n"
               "db = /var/lib/gateway/gateway.db\n\n"
               "[mqtt]\n"
               "uri = tcp://127.0.0.1:1883\n"
               "client_id = gw1\n```");
    (void)puts("\n# SEE ALSO\n\n*postbag-relay*(1), *postbag*(1)");
}

/* ---- choosing the page ------------------------------------------------- */

static const struct command *command_of(
    const struct command *commands, const char *page)
{
    for (const struct command *c = commands; c->name != NULL; c++) {
        const char *name = page_name(c);
        size_t len = strlen(name);

        if (strncmp(page, name, len) == 0 && strcmp(page + len, ".1") == 0)
            return c;
    }
    return NULL;
}

int manual_print(const struct command *commands, const char *page)
{
    if (page == NULL) {
        (void)puts(FIRST_PAGE "\n" RELAY_PAGE);
        for (const struct command *c = commands; c->name != NULL; c++)
            (void)printf("%s.1\n", page_name(c));
        return CLI_OK;
    }
    const struct command *command = command_of(commands, page);
    if (strcmp(page, FIRST_PAGE) == 0)
        put_first_page(commands);
    else if (strcmp(page, RELAY_PAGE) == 0)
        put_relay_page();
    else if (command != NULL)
        put_command_page(command);
    else
        return cli_error(CLI_NOT_FOUND,
            "there is no page \"%s\": run postbag manual for a list", page);
    return CLI_OK;
}
