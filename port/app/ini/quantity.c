/* SPDX-License-Identifier: MIT */
/* See quantity.h. */
#include "ini/quantity.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "text.h"

/* A value and all its spellings.  In `names`, a blank follows each spelling. */
struct word {
    const char *names;
    int64_t value;
};

static const struct word milliseconds[] = {
    {"ms msec millisecond milliseconds ", 1},
    {"s sec secs second seconds ", 1000},
    {"m min mins minute minutes ", 60000},
    {"h hr hrs hour hours ", 3600000},
    {"d day days ", 86400000},
    {"w week weeks ", 604800000},
    {NULL, 0},
};

static const struct word bytes[] = {
    {"b byte bytes ", 1},
    {"k ki kib ", INT64_C(1) << 10},
    {"m mi mib ", INT64_C(1) << 20},
    {"g gi gib ", INT64_C(1) << 30},
    {"kb ", 1000},
    {"mb ", 1000000},
    {"gb ", 1000000000},
    {NULL, 0},
};

static const struct word booleans[] = {
    {"true yes on ", 1},
    {"false no off ", 0},
    {NULL, 0},
};

static const struct word mqtt_versions[] = {
    {"3.1.1 v3.1.1 311 v311 mqttv311 ", 4},
    {"5.0 v5 v5.0 mqttv5 ", 5},
    {NULL, 0},
};

/* Returns the word's value, ignoring case, or -1 if it is not in the table. */
static int64_t look_up(const struct word *words, const char *text, size_t len)
{
    for (; words->names != NULL; words++)
        for (const char *name = words->names; *name != '\0';
             name += strcspn(name, " ") + 1)
            if (strcspn(name, " ") == len && strncasecmp(name, text, len) == 0)
                return words->value;
    return -1;
}

static const char *skip_blanks(const char *text)
{
    return text + text_blanks(text, strlen(text));
}

/* Reads the decimal digits at *at, and advances *at past them.  The digits continue
 * the number in *n: if *n is 1, reading "25" makes it 125.  Returns the number of
 * digits read, or -1 if *n overflows. */
static int take_digits(const char **at, int64_t *n)
{
    int count = 0;

    for (; isdigit((unsigned char)**at); ++*at, count++)
        if (__builtin_mul_overflow(*n, 10, n) ||
            __builtin_add_overflow(*n, **at - '0', n))
            return -1;
    return count;
}

/* Parses a decimal number and its unit.  Returns their product, or -1 if the text
 * is invalid or the product is not a whole number. */
static int64_t take_term(const char **at, const struct word *units)
{
    int64_t n = 0;
    int decimals = 0;
    size_t len = 0;

    if (take_digits(at, &n) <= 0)
        return -1;
    if (**at == '.') {
        ++*at;
        decimals = take_digits(at, &n);
        if (decimals <= 0)
            return -1;
    }
    *at = skip_blanks(*at);
    while (isalpha((unsigned char)(*at)[len]))
        len++;
    int64_t unit = look_up(units, *at, len);
    *at = skip_blanks(*at + len);
    if (unit < 0 || __builtin_mul_overflow(n, unit, &n))
        return -1;
    for (; decimals > 0; decimals--, n /= 10)
        if (n % 10 != 0)
            return -1;
    return n;
}

static int64_t read_duration(const char *text, int64_t unit_ms)
{
    int64_t sum = 0;

    do {
        int64_t ms = take_term(&text, milliseconds);

        if (ms < 0 || __builtin_add_overflow(sum, ms, &sum))
            return -1;
    } while (*text != '\0');
    return sum % unit_ms == 0 ? sum / unit_ms : -1;
}

static int64_t read_size(const char *text)
{
    int64_t n = take_term(&text, bytes);

    return *text == '\0' ? n : -1;
}

static int64_t read_bare(const char *text)
{
    int64_t n = 0;

    text += *text == '+';
    return take_digits(&text, &n) > 0 && *skip_blanks(text) == '\0' ? n : -1;
}

static int64_t read_spelled(enum quantity kind, const char *text)
{
    switch (kind) {
    case QUANTITY_MS:
        return read_duration(text, 1);
    case QUANTITY_SECONDS:
        return read_duration(text, 1000);
    case QUANTITY_BYTES:
        return read_size(text);
    case QUANTITY_BOOLEAN:
        return look_up(booleans, text, strlen(text));
    case QUANTITY_MQTT_VERSION:
        return look_up(mqtt_versions, text, strlen(text));
    case QUANTITY_COUNT:
    default:
        return -1;
    }
}

int quantity_read(enum quantity kind, const char *text, int64_t *out)
{
    text = skip_blanks(text);
    *out = read_spelled(kind, text);
    if (*out < 0)
        *out = read_bare(text);
    return *out < 0 ? -1 : 0;
}

const char *quantity_forms(enum quantity kind)
{
    static const char *const forms[] = {
        [QUANTITY_COUNT] = "",
        [QUANTITY_MS] = ", or a duration such as 500ms, 90s, 5m, 2h or 7d",
        [QUANTITY_SECONDS] = ", or a duration such as 90s, 5m, 2h or 7d",
        [QUANTITY_BYTES] = ", or a size such as 64K or 16M",
        [QUANTITY_BOOLEAN] = ", or true/false, yes/no, on/off",
        [QUANTITY_MQTT_VERSION] = ", or 3.1.1 (which is 4)",
    };

    return forms[kind];
}
