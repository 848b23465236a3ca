/* SPDX-License-Identifier: MIT */
/* ctest: asan */
/*
 * A property test of the configuration reader. It writes random values in
 * random spellings, and checks that the same values are read back.
 */
#include <ctype.h>
#include <stdarg.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>

#include "cases.h"
#include "common/cli.h"
#include "config/config_read.h"
#include "seed.h"

#define PICK(list) ((list)[below(sizeof(list) / sizeof((list)[0]))])

static char last_error[512];
static uint64_t random_state;
static struct config config;
static char *texts[OPTION_COUNT];
static uint32_t numbers[OPTION_COUNT];

/* ---- mocks of common/error.c, which store the text in last_error ---- */

int cli_error(int exit_code, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(last_error, sizeof(last_error), format, args);
    va_end(args);
    return exit_code;
}

int cli_errno(int exit_code, const char *what)
{
    return cli_error(exit_code, "%s", what);
}

int cli_fail(const char *what, const struct postbag_fault *fault)
{
    return cli_error(CLI_ERROR, "%s: %s", what, fault->text);
}

/* ---- writing ---- */

static uint32_t below(uint64_t limit)
{
    random_state =
        random_state * UINT64_C(6364136223846793005) + 1442695040888963407u;
    return (uint32_t)((random_state >> 32) % limit);
}

static const char *const blanks[] = {"", " ", "\t", "    ", "\xC2\xA0"};
static const char *const comments[] = {"", " # note", "\t; it's \"so\""};

#define NAMES " client_id username psk_identity source "
#define LITERALS " password key_password will_payload "

static int is_among(const struct option_row *o, const char *names)
{
    char word[80];

    (void)snprintf(word, sizeof(word), " %s ", o->name);
    return strstr(names, word) != NULL;
}

static void write_name(FILE *to, const char *name)
{
    (void)fputs(PICK(blanks), to);
    for (; *name != '\0'; name++)
        (void)fputc(below(4) == 0 ? toupper(*name) : *name, to);
    (void)fputs(PICK(blanks), to);
}

static uint32_t write_number(FILE *to, const struct option_row *o)
{
    static const struct {
        const char *of, *name;
        uint32_t factor;
    } units[] = {{"ms", "ms", 1}, {"ms", "s", 1000}, {"ms", " min", 60000},
        {"s", "000ms", 1}, {"s", "m", 60}, {"s", "h", 3600}, {"s", "d", 86400},
        {"bytes", "K", 1024}, {"bytes", " MiB", 1048576},
        {"bytes", "MB", 1000000}, {"bytes/s", "k", 1024}};
    static const char *const truths[][2] = {
        {"0", "1"}, {"false", "True"}, {"NO", "yes"}, {"off", "on"}};
    uint32_t n = o->min + below((uint64_t)o->max - o->min + 1);

    if (o->max == 1 || strcmp(o->name, "mqtt_version") == 0) {
        (void)fputs(n > 1 ? n == 4 ? "3.1.1" : "5" : PICK(truths)[n], to);
        return n;
    }
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
        uint32_t count = n / units[i].factor;

        if (strcmp(units[i].of, o->unit) == 0 && below(3) == 0 &&
            count * units[i].factor >= o->min) {
            (void)fprintf(to, "%u%s", count, units[i].name);
            return count * units[i].factor;
        }
    }
    (void)fprintf(to, "%u", n);
    return n;
}

/*
 * Returns a random string that starts and ends with 'x'. One in eight has the
 * option's maximum length.
 */
static char *new_text(const struct option_row *o, const char *alphabet)
{
    uint32_t least = o->min == 0 ? 1 : o->min;
    uint32_t len = below(8) == 0 ? o->max : least + below(30);
    char *text = calloc(1, (size_t)o->max + 1);

    assert_non_null(text);
    len = len > o->max ? o->max : len;
    for (uint32_t i = 0; i < len; i++)
        text[i] = alphabet[below(strlen(alphabet))];
    text[0] = text[len - 1] = 'x';
    return text;
}

static void write_value(FILE *to, int i)
{
    static const char *const quotes[] = {"", "\"", "'"};
    const struct option_row *o = &option_rows[i];
    const char *quote = PICK(quotes);

    if (is_among(o, NAMES)) {
        texts[i] = new_text(o, quote[0] == '\0' ? "ab#\"'=:" : "ab #;=:");
        (void)fprintf(to, " %s%s%s%s", quote, texts[i], quote, PICK(comments));
        return;
    }
    if (is_among(o, LITERALS)) {
        texts[i] = new_text(o, "ab #\"'=:");
        quote = strlen(texts[i]) > 1 ? quote : "";
        if (quote[0] != '\0')
            texts[i][0] = texts[i][strlen(texts[i]) - 1] = quote[0];
        (void)fprintf(to, " %s%s", texts[i], below(2) ? " ; note" : "");
        return;
    }
    (void)fprintf(to, "%s%s", PICK(blanks), quote);
    if (o->is_text) {
        texts[i] = new_text(o, quote[0] == '\0' ? "ab#;=:" : "ab #;=:");
        (void)fputs(texts[i], to);
    } else {
        numbers[i] = write_number(to, o);
    }
    (void)fprintf(to, "%s%s%s", quote, PICK(blanks), PICK(comments));
}

static void write_option(FILE *to, int i)
{
    const struct option_row *o = &option_rows[i];
    int is_required = i == 0 || strcmp(o->name, "uri") == 0;

    write_name(to, o->name);
    (void)fputc(below(4) == 0 ? ':' : '=', to);
    /* health_topic never gets a value, because it conflicts with will_topic. */
    if (is_required || (below(4) > 0 && strcmp(o->name, "health_topic") != 0))
        write_value(to, i);
    else if (o->is_text && o->standard[0] == '\0' &&
             !is_among(o, NAMES LITERALS) &&
             strcmp(o->name, "will_topic") != 0 &&
             strcmp(o->name, "receipt_topic") != 0)
        (void)fputs(below(2) ? " none" : "None # so far", to);
}

static void write_file(FILE *to)
{
    static const char *const ends[] = {"\n", "\r\n", "\r", "\n\n  # c\n"};
    const char *end = PICK(ends);

    (void)fputs(below(2) ? "\xEF\xBB\xBF" : "", to);
    for (int i = 0; i < OPTION_COUNT; i++) {
        if (i == 0 ||
            strcmp(option_rows[i].section, option_rows[i - 1].section) != 0) {
            (void)fprintf(to, "%s[", PICK(blanks));
            write_name(to, option_rows[i].section);
            (void)fprintf(to, "]%s%s", PICK(comments), end);
        }
        write_option(to, i);
        (void)fputs(end, to);
    }
}

/* ---- reading ---- */

static void check_option(int i)
{
    const struct option_row *o = &option_rows[i];
    const char *base = strcmp(o->section, "mqtt") == 0
                           ? (const char *)&config.mqtt
                           : (const char *)&config.engine;
    const void *field = base + o->offset;

    if (!o->is_text)
        assert_int_equal(*(const uint32_t *)field, numbers[i]);
    else if (texts[i] == NULL)
        assert_null(*(const char *const *)field);
    else
        assert_string_equal(*(const char *const *)field, texts[i]);
    free(texts[i]);
    texts[i] = NULL;
    numbers[i] = 0;
}

PLAIN_CASE(test_random_spellings_of_options_are_read_as_the_same_values)
{
    random_state = test_seed();
    for (int round = 0; round < 200; round++) {
        char path[] = "/tmp/postbag-config-XXXXXX";
        FILE *to = fdopen(mkstemp(path), "w");

        assert_non_null(to);
        write_file(to);
        assert_int_equal(fclose(to), 0);
        if (config_read(&config, path) != CLI_OK)
            fail_msg("%s", last_error);
        assert_int_equal(unlink(path), 0);
        for (int i = 0; i < OPTION_COUNT; i++)
            check_option(i);
    }
}

int main(void)
{
    return run_cases();
}
