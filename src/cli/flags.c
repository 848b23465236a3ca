/* SPDX-License-Identifier: MIT */
/* See flags.h. */
#include "flags.h"

#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "cmd/cmd.h"
#include "common/quantity.h"
#include "postbag/transport.h"

#define ROW_STATES \
    "pending, sending, published, dropped, passed, retry, behind, suspect, " \
    "dead"

const struct flag flags[] = {
#define SWITCH(name) FLAG_SWITCH, offsetof(struct args, name), 0, 0
#define TEXT(name) FLAG_TEXT, offsetof(struct args, name), 0, 0
#define NUMBER(name) FLAG_NUMBER, offsetof(struct args, name)
#define MS(name) FLAG_MS, offsetof(struct args, name)
#define SIZE(name) FLAG_SIZE, offsetof(struct args, name)
#define SPAN(name) \
    FLAG_SPAN, offsetof(struct args, name), 1, INT32_MAX *INT64_C(86400)
    {"output", 'o', TEXT(output),
        {"FORMAT", "table, json, jsonl", "how to print"}},
    {"no-color", 0, SWITCH(no_color),
        {"", NULL, "no colours; so does the environment variable NO_COLOR"}},
    {"dest", 0, TEXT(dest), {"NAME", NULL, "the destination; else main"}},
    {"wait", 0, MS(wait_ms), 1, 3600000,
        {"MS", NULL, "longest wait for a locked database; else 5000"}},
    {"single-process", 0, SWITCH(single_process),
        {"", NULL, "for storage without mmap; keeps others out"}},
    {"sector-padding", 0, SWITCH(sector_padding),
        {"", NULL, "for SD cards: commits fill whole sectors"}},
    {"max-payload", 0, SIZE(max_payload), 1, 16777216,
        {"BYTES", NULL, "largest payload; else 65536"}},
    {"page-size", 0, SIZE(page_size), 512, 65536,
        {"BYTES", NULL, "of a new database, a power of two; else 4096"}},
    {"size", 0, SIZE(size), 1, BENCH_MAX_PAYLOAD,
        {"BYTES", NULL, "of a payload; else 256"}},
    {"per-day", 0, NUMBER(per_day), 1, 10000000,
        {"N", NULL, "so many messages a day; else 86400"}},
    {"ack-delay", 0, MS(ack_delay_ms), 1, 60000,
        {"MS", NULL, "the relay's option ack_delay_ms"}},
    {"prepare", 0, SIZE(prepare), 4194304, INT64_MAX,
        {"BYTES", NULL,
            "lay it out in advance, so large, and 4 MiB of WAL; nobody may"
            " have it open"}},
    {"profile", 0, TEXT(profile),
        {"NAME", POSTBAG_PROFILES, "the broker's rules"}},
    {"message", 'm', TEXT(message), {"TEXT", NULL, "the payload"}},
    {"file", 'f', TEXT(file), {"FILE", NULL, "the payload is in FILE"}},
    {"lines", 0, SWITCH(lines),
        {"", NULL, "each line of standard input, or FILE, is a message"}},
    {"key", 0, TEXT(key), {"KEY", NULL, "messages of one key leave in order"}},
    {"key-version", 0, NUMBER(key_version), 1, INT64_MAX,
        {"N", NULL, "so that consumers see gaps"}},
    {"priority", 0, NUMBER(priority), 0, 3,
        {"N", NULL, "0 bulk, 1 to 3 urgent"}},
    {"type", 0, TEXT(type), {"TYPE", NULL, "the event's type"}},
    {"content-type", 0, TEXT(content_type),
        {"MIME", NULL, "the payload's type"}},
    {"headers", 0, TEXT(headers),
        {"JSON", NULL, "further attributes, an object of texts"}},
    {"coalesce", 0, TEXT(coalesce),
        {"TEXT", NULL, "unsent, a newer one of this and the key replaces it"}},
    {"retain", 0, SWITCH(retain),
        {"", NULL, "the broker keeps it for later subscribers"}},
    {"ttl", 0, MS(ttl_ms), 1, INT64_MAX,
        {"MS", NULL, "how long it is of use: the message expiry"}},
    {"state", 0, TEXT(state), {"STATE", ROW_STATES, "only rows in this state"}},
    {"topic", 0, TEXT(topic), {"PREFIX", NULL, "only topics that begin so"}},
    {"consumer", 0, TEXT(consumer),
        {"NAME", NULL, "only commands of this consumer"}},
    {"reason", 0, TEXT(reason),
        {"REASON",
            "ttl, limit, coalesced, detached, discarded, dead_overflow,"
            " damaged",
            "only what was dropped for it"}},
    {"limit", 0, NUMBER(limit), 1, INT64_MAX,
        {"N", NULL, "at most so many rows; else 50"}},
    {"after", 0, NUMBER(after), 0, INT64_MAX,
        {"N", NULL, "only rows after this number"}},
    {"from", 0, TEXT(from),
        {"SEQ-or-TIME", NULL, "from this row on, or what was put since"}},
    {"to", 0, TEXT(to),
        {"SEQ-or-TIME", NULL, "up to this row, or what was put until then"}},
    {"payload", 0, TEXT(payload),
        {"FORM", "text, hex, base64", "show the payload, too"}},
    {"salvage", 0, TEXT(salvage),
        {"OUT", NULL, "make this new database of all that can be read"}},
    {"id", 0, TEXT(id), {"ID", NULL, "the message of this id"}},
    {"seq", 0, NUMBER(seq), 1, INT64_MAX,
        {"N", NULL, "the message of this number"}},
    {"arrival", 0, NUMBER(arrival), 1, INT64_MAX,
        {"N", NULL, "the command of this number"}},
    {"all", 0, SWITCH(all), {"", NULL, "all of them"}},
    {"yes", 0, SWITCH(yes),
        {"", NULL, "do it; else it asks, or is refused without a terminal"}},
    {"run-dir", 0, TEXT(run_dir),
        {"DIR", NULL, "the relay's option run_dir; else /run/postbag"}},
    {"config", 'c', TEXT(config), {"FILE", NULL, "the configuration"}},
    {"uri", 0, TEXT(uri), {"URI", NULL, "the broker, as in tcp://host:1883"}},
    {"check", 0, SWITCH(check),
        {"", NULL, "validate and end; no connection, no writes"}},
    {"options", 0, SWITCH(options),
        {"", NULL, "print what may stand in the configuration (Markdown)"}},
    {"contract", 0, SWITCH(contract),
        {"", NULL, "end the update: no way back to older versions"}},
    {"once", 0, SWITCH(once),
        {"", NULL,
            "end when all has been sent; waits for the broker as long as it"
            " takes"}},
    {"follow", 'f', SWITCH(follow), {"", NULL, "go on with those that come"}},
    {"interval", 0, MS(interval_ms), 10, 3600000,
        {"MS", NULL, "between two looks; else 1000"}},
    {"count", 0, NUMBER(count), 1, INT64_MAX,
        {"N", NULL, "end after so many looks"}},
    {"out", 0, TEXT(out), {"FILE", NULL, "replace this file, in one step"}},
    {"warn-age", 0, SPAN(warn_age_s),
        {"SPAN", NULL, "warn when a message has waited so long; else 5m"}},
    {"crit-age", 0, SPAN(crit_age_s), {"SPAN", NULL, "critical; else 1h"}},
    {"warn-dead", 0, NUMBER(warn_dead), 1, UINT32_MAX,
        {"N", NULL, "warn at so many dead messages or commands; else 1"}},
    {"crit-dead", 0, NUMBER(crit_dead), 1, UINT32_MAX,
        {"N", NULL, "critical; else 100"}},
    {"warn-wal", 0, SIZE(warn_wal), 1, UINT32_MAX,
        {"BYTES", NULL, "warn when the WAL holds so much; else 16 MiB"}},
    {"crit-wal", 0, SIZE(crit_wal), 1, UINT32_MAX,
        {"BYTES", NULL, "critical; else 64 MiB"}},
    {"offline", 0, SPAN(offline_s),
        {"SPAN", NULL, "so long without a connection is fine; else none is"}},
    {"help", 'h', SWITCH(help), {"", NULL, "this text"}},
};
enum { FLAG_COUNT = sizeof(flags) / sizeof(flags[0]) };
const int flag_count = FLAG_COUNT;

/* Where an option is another thing than its name says elsewhere. */
static const struct meaning {
    const char *command, *flag;
    struct flag_use use;
} meanings[] = {
    {"init", "dest",
        {"NAME", NULL, "the destination that --profile is for; else main"}},
    {"put", "dest", {"NAME", NULL, "only for this destination; else for all"}},
    {"put", "id",
        {"ID", NULL, "a UUID, of an attempt before or yours; else new"}},
    {"status", "dest", {"NAME", NULL, "only this destination; else all"}},
    {"check", "dest", {"NAME", NULL, "only this destination; else all"}},
    {"top", "dest", {"NAME", NULL, "only this destination; else all"}},
    {"metrics", "dest", {"NAME", NULL, "only this destination; else all"}},
    {"tail", "limit", {"N", NULL, "begin so many before the end; else 10"}},
    {"bench", "count", {"N", NULL, "measure so many commits; else 1024"}},
    {"doctor", "config",
        {"FILE", NULL, "a relay's: connect to its broker, if none runs"}},
    {"dest add", "from",
        {"WHERE", "now, oldest", "what waits for it; else now"}},
    {"inbox ls", "state",
        {"STATE", "due, deferred, done, dead, claimed",
            "only rows in this state"}},
    {"inbox show", "id", {"ID", NULL, "the commands of this id"}},
    {"inbox requeue", "id", {"ID", NULL, "the command of this id"}},
    {"inbox discard", "id", {"ID", NULL, "the command of this id"}},
    {"archive", "to",
        {"FILE", NULL, "append to this file; -: standard output"}},
    {"replay", "limit", {"N", NULL, "at most so many rows; else 1000"}},
};
enum { MEANINGS = sizeof(meanings) / sizeof(meanings[0]) };

/* Is it in a list of words, each between blanks? */
static int has_word(const char *list, const char *word)
{
    size_t len = strlen(word);
    const char *at = list;

    while ((at = strstr(at, word)) != NULL) {
        if (at > list && at[-1] == ' ' && at[len] == ' ')
            return 1;
        at += len;
    }
    return 0;
}

int flag_is_of(const struct flag *flag, const struct command *command)
{
    return strcmp(flag->name, "help") == 0 ||
           has_word(command->flags, flag->name);
}

struct flag_use flag_use(const struct flag *flag, const struct command *command)
{
    struct flag_use use = flag->use;

    for (int i = 0; i < MEANINGS; i++)
        if (strcmp(meanings[i].command, command->name) == 0 &&
            strcmp(meanings[i].flag, flag->name) == 0)
            return meanings[i].use;
    /* CSV has room for lists only */
    if (strcmp(flag->name, "output") == 0 && has_word(command->flags, "csv"))
        use.values = FORMATS;
    return use;
}

/* ---- values ------------------------------------------------------------ */

/* The index of text in "a, b, c", or -1. */
static int flag_value(const char *values, const char *text)
{
    size_t len = strlen(text);
    const char *at = values;

    for (int i = 0;; i++) {
        const char *end = at + strcspn(at, ",");

        if ((size_t)(end - at) == len && strncmp(at, text, len) == 0)
            return i;
        if (*end == '\0')
            return -1;
        at = end + strlen(", ");
    }
}

/* "a, b, c" becomes "a, b or c".  Fills and returns out. */
static const char *flag_choices(char *out, size_t size, const char *values)
{
    const char *last = strrchr(values, ',');

    if (last == NULL)
        (void)snprintf(out, size, "%s", values);
    else
        (void)snprintf(
            out, size, "%.*s or%s", (int)(last - values), values, last + 1);
    return out;
}

const char *flag_help(char *out, size_t size, const struct flag_use *use)
{
    char choices[128];

    if (use->values == NULL)
        (void)snprintf(out, size, "%s", use->help);
    else
        (void)snprintf(out, size, "%s: %s", use->help,
            flag_choices(choices, sizeof(choices), use->values));
    return out;
}

/* ---- parsing ------------------------------------------------------------ */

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
    struct option longs[FLAG_COUNT + 1];
    char letters[2 * FLAG_COUNT + 1];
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
