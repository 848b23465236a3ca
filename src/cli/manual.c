/* SPDX-License-Identifier: MIT */
/* See manual.h. */
#include "manual.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "common/cli.h"
#include "flags.h"
#include "ini/sections.h"

enum { NAME_SIZE = 48, SUMMARY_SIZE = 96 };

#define FIRST_PAGE "postbag.1"
#define RELAY_PAGE "postbag-relay.5"

/* ---- text -------------------------------------------------------------- */

/* Print a character, escaped if scdoc would take it for markup. */
static void put_char(char c)
{
    if (strchr("\\*_`#", c) != NULL)
        (void)putchar('\\');
    (void)putchar(c);
}

/* Does an option begin here? */
static int is_option(const char *text, const char *at)
{
    const char *name = at + strspn(at, "-");

    return *at == '-' && isalpha((unsigned char)*name) &&
           (at == text || strchr(" \n(", at[-1]) != NULL);
}

/* Print text with its options in bold.  That also keeps scdoc from taking a
 * line that begins with an option for a list item. */
static void put_text(const char *text)
{
    for (const char *at = text; *at != '\0'; at++) {
        if (!is_option(text, at)) {
            put_char(*at);
            continue;
        }
        (void)putchar('*');
        while (isalpha((unsigned char)at[1]) || at[1] == '-')
            (void)putchar(*at++);
        (void)printf("%c*", *at);
    }
}

static void put_section(const char *name)
{
    (void)printf("\n# %s\n\n", name);
}

/* Print a term in bold, and indent the text that follows. */
static void put_term(const char *term)
{
    (void)printf("*%s*\n\t", term);
}

/* What the command does in one sentence. */
static const char *summary(char *out, size_t size, const struct command *c)
{
    (void)snprintf(out, size, "%.*s", (int)strcspn(c->help, "\n"), c->help);
    return out;
}

static void page_name(char *out, const struct command *c)
{
    char *space;

    (void)snprintf(out, NAME_SIZE, "postbag-%s", c->name);
    space = strchr(out, ' ');
    if (space != NULL)
        *space = '-';
}

static void begin_page(const char *name, int section)
{
    (void)printf("%s(%d) \"postbag %s\"\n", name, section, postbag_version());
    put_section("NAME");
    (void)printf("%s - ", name);
}

static void put_example(const char *text)
{
    (void)printf("```\n%s\n```\n", text);
}

/* ---- a command --------------------------------------------------------- */

static void put_flag(const struct flag *f, const struct command *c)
{
    const struct flag_use use = flag_use(f, c);
    char help[256];

    if (f->letter != 0)
        (void)printf("*-%c*, ", f->letter);
    (void)printf("*--%s*", f->name);
    if (use.value[0] != '\0')
        (void)printf(" _%s_", use.value);
    (void)printf("\n\t");
    put_text(flag_help(help, sizeof(help), &use));
    (void)printf("\n\n");
}

static void put_exit(const struct exit_row *rows, int code)
{
    char term[4];

    (void)snprintf(term, sizeof(term), "%d", code);
    put_term(term);
    put_text(rows[code].help);
    (void)printf("\n\n");
}

static void put_exits(const struct command *c)
{
    put_section("EXIT STATUS");
    for (int i = 0; c->exits == NULL && i < CHECK_EXITS; i++)
        put_exit(check_exit_rows, i);
    for (int i = 0; c->exits != NULL && i < EXITS; i++)
        if (i <= CLI_USAGE || strchr(c->exits, '0' + i) != NULL)
            put_exit(exit_rows, i);
}

static void put_command_page(const struct command *c)
{
    char name[NAME_SIZE];
    char text[SUMMARY_SIZE];

    page_name(name, c);
    begin_page(name, 1);
    (void)summary(text, sizeof(text), c);
    text[0] = (char)tolower((unsigned char)text[0]);
    text[strlen(text) - 1] = '\0'; /* without its full stop */
    (void)puts(text);
    put_section("SYNOPSIS");
    (void)printf("*postbag %s* ", c->name);
    put_text(c->words);
    (void)printf(" [options]\n");
    put_section("DESCRIPTION");
    put_text(c->help);
    (void)putchar('\n');
    put_section("OPTIONS");
    for (int i = 0; i < flag_count; i++)
        if (flag_is_of(&flags[i], c))
            put_flag(&flags[i], c);
    put_exits(c);
    put_section("EXAMPLE");
    put_example(c->example);
    put_section("SEE ALSO");
    (void)printf("*postbag*(1), *postbag-relay*(5)\n");
}

/* ---- the first page ---------------------------------------------------- */

static void put_commands(const struct command *commands)
{
    put_section("COMMANDS");
    for (int i = 0; commands[i].name != NULL; i++) {
        const struct command *c = &commands[i];
        char name[NAME_SIZE];
        char text[SUMMARY_SIZE];

        page_name(name, c);
        (void)printf("*postbag %s* ", c->name);
        put_text(c->words);
        (void)printf("\n\t");
        put_text(summary(text, sizeof(text), c));
        (void)printf(" See *%s*(1).\n\n", name);
    }
}

static void put_first_page(const struct command *commands)
{
    begin_page("postbag", 1);
    (void)puts("transactional outbox and inbox: SQLite and MQTT");
    put_section("SYNOPSIS");
    (void)puts("*postbag* _COMMAND_ ...");
    put_section("DESCRIPTION");
    (void)puts("Inspects and manages the outbox and inbox in an application's "
               "SQLite database, with or without a running relay.\n"
               "*postbag relay* sends the queued messages to an MQTT broker.");
    put_commands(commands);
    put_section("OUTPUT");
    (void)puts("Lists and reports are plain text by default.  For scripts, use "
               "*-o*; its field names are stable.\nTimes are UTC.  Control "
               "characters are escaped.  Payloads are shown only on request.");
    put_section("EXIT STATUS");
    for (int i = 0; i < EXITS; i++)
        put_exit(exit_rows, i);
    put_section("ENVIRONMENT");
    put_term("NO_COLOR");
    (void)puts("If it is set and not empty, colours are off, as with "
               "*--no-color*.  Colours are used only on terminals.");
    put_section("FILES");
    put_term("/run/postbag");
    (void)puts("The live state of running relays (option run_dir).");
    put_term("/dev/shm/postbag-UID-XXXXXX");
    (void)puts("The same, for a user who cannot write /run/postbag.");
    put_section("SEE ALSO");
    (void)puts("*postbag-relay*(5)");
}

/* ---- the configuration of the relay ------------------------------------ */

static void put_option(const struct option_row *o)
{
    put_term(o->name);
    put_text(o->help);
    /* The text continues after "++", so it needs no indent. */
    (void)printf("++\n");
    if (o->is_text)
        (void)printf(
            "%lu to %lu bytes", (unsigned long)o->min, (unsigned long)o->max);
    else
        (void)printf("%lu to %lu %s", (unsigned long)o->min,
            (unsigned long)o->max, o->unit);
    if (o->standard[0] != '\0') {
        (void)printf("; default: ");
        put_text(o->standard);
    }
    (void)printf("\n\n");
}

static void put_options(const char *section)
{
    char title[48];

    (void)snprintf(title, sizeof(title), "SECTION [%s]", section);
    put_section(title);
    for (int i = 0; i < OPTION_COUNT; i++)
        if (strcmp(option_rows[i].section, section) == 0)
            put_option(&option_rows[i]);
}

static void put_keys(const struct section_kind *kind)
{
    char title[48];

    (void)snprintf(title, sizeof(title), "SECTION [%s NAME]", kind->name);
    put_section(title);
    for (int i = 0; i < kind->row_count; i++)
        put_option(&kind->rows[i]);
}

static void put_relay_page(void)
{
    begin_page("postbag-relay", 5);
    (void)puts("configuration file of postbag relay");
    put_section("DESCRIPTION");
    (void)puts(
        "The file has *key = value* lines in the sections *[postbag]* and "
        "*[mqtt]*, and in sections with a name of your choice.\n"
        "A # or ; after a space starts a comment, except for the # of a topic "
        "filter.  Quotes around a value are removed.  An empty value leaves "
        "the option unset; so does none, for a text option without a default.\n"
        "In client_id, username, psk_identity, source, passwords, will_payload "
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
    for (int type = 0; type < SECTION_TYPES; type++)
        put_keys(&section_kinds[type]);
    put_section("EXAMPLE");
    put_example("[postbag]\n"
                "db = /var/lib/gateway/gateway.db\n"
                "source = /gateways/gw1\n\n"
                "[mqtt]\n"
                "uri = tcp://127.0.0.1:1883\n"
                "client_id = gw1-relay");
    put_section("SEE ALSO");
    (void)puts("*postbag-relay*(1), *postbag*(1)");
}

/* ---- choosing the page ------------------------------------------------- */

static void put_names(const struct command *commands)
{
    (void)puts(FIRST_PAGE);
    (void)puts(RELAY_PAGE);
    for (int i = 0; commands[i].name != NULL; i++) {
        char name[NAME_SIZE];

        page_name(name, &commands[i]);
        (void)printf("%s.1\n", name);
    }
}

static const struct command *command_of(
    const struct command *commands, const char *page)
{
    for (int i = 0; commands[i].name != NULL; i++) {
        char name[NAME_SIZE];
        size_t len;

        page_name(name, &commands[i]);
        len = strlen(name);
        if (strncmp(page, name, len) == 0 && strcmp(page + len, ".1") == 0)
            return &commands[i];
    }
    return NULL;
}

int manual_print(const struct command *commands, const char *page)
{
    const struct command *c = page == NULL ? NULL : command_of(commands, page);

    if (page == NULL)
        put_names(commands);
    else if (strcmp(page, FIRST_PAGE) == 0)
        put_first_page(commands);
    else if (strcmp(page, RELAY_PAGE) == 0)
        put_relay_page();
    else if (c != NULL)
        put_command_page(c);
    else
        return cli_complain(CLI_NOT_FOUND,
            "there is no page \"%s\": run postbag manual for a list", page);
    return CLI_OK;
}
