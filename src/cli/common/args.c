/* SPDX-License-Identifier: MIT */
/* See args.h.  getopt_long reads them by the table of flags.h. */
#include "common/args.h"

#include <getopt.h>
#include <stdio.h>

#include "common/cli.h"
#include "common/quantity.h"
#include "flags.h"

enum { LONG_ONLY = 256 };

static void list_options(
    const struct command *command, struct option *longs, char *letters)
{
    for (int i = 0; i < flag_count; i++) {
        const struct flag *f = &flags[i];

        if (!flag_is_of(f, command))
            continue;
        *longs++ = (struct option){.name = f->name,
            .has_arg = f->kind == FLAG_SWITCH ? no_argument : required_argument,
            .val = LONG_ONLY + i};
        if (f->letter == 0)
            continue;
        *letters++ = f->letter;
        if (f->kind != FLAG_SWITCH)
            *letters++ = ':';
    }
    *longs = (struct option){0};
    *letters = '\0';
}

/* code is one that list_options gave to getopt_long. */
static const struct flag *flag_of(const struct command *command, int code)
{
    int i = 0;

    if (code >= LONG_ONLY)
        return &flags[code - LONG_ONLY];
    while (i < flag_count - 1 &&
           (flags[i].letter != code || !flag_is_of(&flags[i], command)))
        i++;
    return &flags[i];
}

static int set_number(int64_t *field, const struct flag *f, const char *text)
{
    static const struct {
        enum quantity kind;
        const char *what, *unit;
    } kinds[] = {
        [FLAG_NUMBER] = {QUANTITY_COUNT, "a number", ""},
        [FLAG_MS] = {QUANTITY_MS, "a span", " ms"},
        [FLAG_SPAN] = {QUANTITY_SECONDS, "a span", " s"},
        [FLAG_SIZE] = {QUANTITY_BYTES, "a number", " bytes"},
    };
    enum quantity kind = kinds[f->kind].kind;
    char range[64];

    if (quantity_read(kind, text, field) == 0 && *field >= f->min &&
        *field <= f->max)
        return 0;
    if (f->max > UINT32_MAX)
        (void)snprintf(range, sizeof(range), "%s, at least %lld",
            kinds[f->kind].what, (long long)f->min);
    else
        (void)snprintf(range, sizeof(range), "%lld to %lld", (long long)f->min,
            (long long)f->max);
    return cli_complain(CLI_USAGE, "--%s must be %s%s%s, not \"%s\"", f->name,
        range, kinds[f->kind].unit, quantity_forms(kind), text);
}

static int set_text(const char **field, const struct flag *f,
    const struct command *command, const char *text)
{
    const struct flag_use use = flag_use(f, command);
    char choices[128];

    *field = text;
    if (use.values == NULL || flag_value(use.values, text) >= 0)
        return 0;
    return cli_complain(CLI_USAGE, "--%s must be %s, not \"%s\"", f->name,
        flag_choices(choices, sizeof(choices), use.values), text);
}

static int set_flag(struct args *out, const struct flag *f,
    const struct command *command, const char *text)
{
    char *field = (char *)out + f->offset;

    switch (f->kind) {
    case FLAG_SWITCH:
        *(int *)(void *)field = 1;
        return 0;
    case FLAG_TEXT:
        return set_text((const char **)(void *)field, f, command, text);
    case FLAG_MS:
    case FLAG_SPAN:
    case FLAG_SIZE:
    case FLAG_NUMBER:
    default:
        return set_number((int64_t *)(void *)field, f, text);
    }
}

static int take_words(
    struct args *out, const struct command *command, int argc, char **argv)
{
    int count = argc - optind;

    if (count < command->min_words)
        return cli_complain(CLI_USAGE, "something is missing: postbag %s %s",
            command->name, command->words);
    if (count > command->max_words)
        return cli_complain(CLI_USAGE, "\"%s\" is too much: postbag %s %s",
            argv[optind + command->max_words], command->name, command->words);
    for (int i = 0; i < count; i++)
        out->words[i] = argv[optind + i];
    out->word_count = count;
    return 0;
}

int args_parse(
    struct args *out, const struct command *command, int argc, char **argv)
{
    struct option longs[FLAGS_MOST + 1];
    char letters[2 * FLAGS_MOST + 1];
    int code;
    int bad = 0;

    *out = (struct args){.command = command->name};
    list_options(command, longs, letters);
    opterr = 1;
    while (!bad) {
        /* before any thread starts */
        code = getopt_long(/* NOLINT(concurrency-mt-unsafe) */
            argc, argv, letters, longs, NULL);
        if (code == -1)
            break;
        bad = code == '?'
                  ? CLI_USAGE
                  : set_flag(out, flag_of(command, code), command, optarg);
    }
    if (bad || out->help)
        return bad;
    if (out->output != NULL)
        out->format = flag_value(FORMATS, out->output);
    return take_words(out, command, argc, argv);
}
