/* SPDX-License-Identifier: MIT */
/* See out.h. */
#include "common/out.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/base64.h"
#include "base/hex.h"
#include "base/utf8.h"

/* ---- escaping ---- */

/* Decode the UTF-8 character at s.  Returns its length, or 0 if it is invalid,
 * overlong or a surrogate. */
static size_t decode(const unsigned char *s, size_t left, unsigned *code)
{
    size_t len = s[0] < 0x80 ? 1 : s[0] < 0xe0 ? 2 : s[0] < 0xf0 ? 3 : 4;
    unsigned c = len == 1 ? s[0] : s[0] & (0xffu >> (len + 1));

    if (len > left ||
        (len > 1 && !postbag__utf8_is_valid((const char *)s, len)))
        return 0;
    for (size_t i = 1; i < len; i++)
        c = c << 6 | (s[i] & 0x3fu);
    *code = c;
    return len;
}

int out_is_utf8(const char *text, size_t len)
{
    unsigned code;

    for (size_t at = 0, n; at < len; at += n) {
        n = decode((const unsigned char *)text + at, len - at, &code);
        if (n == 0)
            return 0;
    }
    return 1;
}

/* The control characters are those of C0 and C1, and DEL. */
static int is_control(unsigned code)
{
    return code < 0x20 || (code >= 0x7f && code < 0xa0);
}

/* Print the start of a text, up to the first character that needs an escape, and
 * return its length.  One write for all of it is much faster than one for each
 * character. */
static size_t put_unescaped(
    FILE *to, const unsigned char *s, size_t len, int is_json)
{
    size_t at = 0;

    while (at < len) {
        unsigned code = s[at];
        size_t n = code < 0x80 ? 1 : decode(s + at, len - at, &code);

        if (n == 0 || is_control(code) ||
            (is_json && (code == '"' || code == '\\')))
            break;
        at += n;
    }
    (void)fwrite(s, 1, at, to);
    return at;
}

void out_plain(FILE *to, const char *text, size_t len)
{
    const unsigned char *s = (const unsigned char *)text;

    for (size_t at = 0; at < len;) {
        at += put_unescaped(to, s + at, len - at, 0);
        if (at < len)
            (void)fprintf(to, "\\x%02x", s[at++]);
    }
}

void out_vtext(FILE *to, const char *format, va_list args)
{
    char start[1024];
    char *whole = NULL;
    va_list again;

    /* Memory is allocated only for a text that does not fit in `start`.  If the
     * allocation fails, the text is printed truncated. */
    va_copy(again, args);
    int len = vsnprintf(start, sizeof(start), format, args);
    if (len >= (int)sizeof(start) && vasprintf(&whole, format, again) < 0) {
        whole = NULL;
        len = (int)sizeof(start) - 1;
    }
    va_end(again);
    out_plain(to, whole != NULL ? whole : start, len > 0 ? (size_t)len : 0);
    free(whole);
}

void out_text(FILE *to, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    out_vtext(to, format, args);
    va_end(args);
}

void out_line(FILE *to, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    out_vtext(to, format, args);
    va_end(args);
    (void)fputc('\n', to);
}

/* Print text as a quoted JSON string.  JSON cannot hold invalid UTF-8, so
 * invalid bytes become U+FFFD. */
static void put_json(FILE *to, const char *text, size_t len)
{
    const unsigned char *s = (const unsigned char *)text;

    (void)fputc('"', to);
    for (size_t at = 0; at < len;) {
        at += put_unescaped(to, s + at, len - at, 1);
        if (at == len)
            break;
        unsigned code = 0xfffd;
        size_t n = decode(s + at, len - at, &code);

        if (n == 0 || is_control(code))
            (void)fprintf(to, "\\u%04x", code);
        else
            (void)fputs(code == '"' ? "\\\"" : "\\\\", to);
        at += n > 0 ? n : 1;
    }
    (void)fputc('"', to);
}

/* ---- JSON ---- */

static void put_name(struct json *j, const char *name)
{
    if (!j->is_first)
        (void)fputc(',', j->to);
    j->is_first = 0;
    if (name == NULL)
        return;
    put_json(j->to, name, strlen(name));
    (void)fputc(':', j->to);
}

void json_open(struct json *j, const char *name, char bracket)
{
    put_name(j, name);
    (void)fputc(bracket, j->to);
    j->is_first = 1;
}

void json_close(struct json *j, char bracket)
{
    (void)fputc(bracket, j->to);
    j->is_first = 0;
}

void json_end(struct json *j, char bracket)
{
    json_close(j, bracket);
    (void)fputc('\n', j->to);
}

void json_text_n(struct json *j, const char *name, const char *text, size_t len)
{
    put_name(j, name);
    if (text == NULL)
        (void)fputs("null", j->to);
    else
        put_json(j->to, text, len);
}

void json_text(struct json *j, const char *name, const char *text)
{
    json_text_n(j, name, text, text == NULL ? 0 : strlen(text));
}

void json_bytes(struct json *j, const char *name,
    void (*print)(FILE *to, const void *bytes, size_t len), const void *bytes,
    size_t len)
{
    put_name(j, name);
    (void)fputc('"', j->to);
    print(j->to, bytes, len);
    (void)fputc('"', j->to);
}

void json_number(struct json *j, const char *name, int64_t n)
{
    if (j->is_unknown) {
        json_text(j, name, NULL);
        return;
    }
    put_name(j, name);
    (void)fprintf(j->to, "%jd", n);
}

void json_maybe(struct json *j, const char *name, int64_t n, int is_known)
{
    if (is_known)
        json_number(j, name, n);
    else
        json_text(j, name, NULL);
}

void json_bool(struct json *j, const char *name, int is_true)
{
    put_name(j, name);
    (void)fputs(is_true ? "true" : "false", j->to);
}

void json_time(struct json *j, const char *name, int64_t ms)
{
    const char *text = AS_TIME(ms);

    json_text(j, name, strcmp(text, "-") == 0 ? NULL : text);
}

/* ---- colours ---- */

int out_is_for_terminal(const struct args *args)
{
    return args->format == FORMAT_TABLE && isatty(STDOUT_FILENO);
}

int out_has_color(const struct args *args)
{
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): no thread changes the environment */
    const char *unwanted = getenv("NO_COLOR");

    return !args->no_color && (unwanted == NULL || unwanted[0] == '\0') &&
           isatty(STDOUT_FILENO);
}

const char *out_color(int has_color, const char *state)
{
    static const char red[] = "\033[31m";
    static const char green[] = "\033[32m";
    static const char yellow[] = "\033[33m";
    static const char *const colors[][2] = {{"dead", red}, {"down", red},
        {"no relay", red}, {"stalled", red}, {"published", green},
        {"delivered", green}, {"done", green}, {"up", green}, {"pending", ""},
        {"sending", ""}, {"due", ""}};

    if (!has_color)
        return "";
    for (size_t i = 0; i < sizeof(colors) / sizeof(colors[0]); i++)
        if (strcmp(state, colors[i][0]) == 0)
            return colors[i][1];
    return yellow;
}

const char *out_color_end(int has_color)
{
    return has_color ? "\033[0m" : "";
}

/* ---- times, sizes, rates and ids ---- */

OUT_FORMAT(2, 3)
static const char *fill(struct words *buf, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    (void)vsnprintf(buf->text, sizeof(buf->text), format, args);
    va_end(args);
    return buf->text;
}

const char *words_time(struct words *buf, int64_t ms)
{
    /* The seconds are rounded down, also before 1970. */
    const time_t seconds = (time_t)(ms / 1000 - (ms % 1000 < 0));
    const int rest = (int)((ms % 1000 + 1000) % 1000);
    struct tm parts;
    char date[24];

    if (ms == 0 || gmtime_r(&seconds, &parts) == NULL ||
        strftime(date, sizeof(date), "%Y-%m-%dT%H:%M:%S", &parts) == 0)
        return fill(buf, "-");
    return fill(buf, "%s.%03dZ", date, rest);
}

const char *words_span(struct words *buf, int64_t ms)
{
    static const struct {
        int64_t seconds;
        const char *name, *small;
        int64_t per;
    } units[] = {
        {86400, "d", "h", 3600},
        {3600, "h", "m", 60},
        {60, "m", "s", 1},
    };
    int64_t s = ms / 1000;

    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++)
        if (s >= units[i].seconds)
            return fill(buf, "%jd %s %jd %s", s / units[i].seconds,
                units[i].name, s % units[i].seconds / units[i].per,
                units[i].small);
    return fill(buf, "%jd.%jd s", s, ms % 1000 / 100);
}

const char *words_bytes(struct words *buf, int64_t n)
{
    static const char *const units[] = {"KiB", "MiB", "GiB", "TiB"};
    double value = (double)n / 1024;
    size_t i = 0;

    if (n < 1024)
        return fill(buf, "%jd B", n);
    for (; value >= 1024 && i < 3; i++)
        value /= 1024;
    return fill(buf, "%.1f %s", value, units[i]);
}

const char *words_rate(struct words *buf, int64_t per_1000_s)
{
    if (per_1000_s < 0)
        return fill(buf, "unknown");
    return fill(buf, "%.1f/s", (double)per_1000_s / 1000);
}

const char *words_id(struct words *buf, const struct postbag_id *id)
{
    postbag_id_format(id, buf->text);
    return buf->text;
}

/* ---- hexadecimal and base64 (RFC 4648, section 4) ---- */

const char *hex_of(char *out, size_t size, const void *bytes, size_t len)
{
    return postbag__hex_encode(
        out, bytes, 2 * len < size ? len : (size - 1) / 2);
}

void hex_print(FILE *to, const void *bytes, size_t len)
{
    enum { PART = 256 };
    char text[PART * 2 + 1];

    for (size_t at = 0; at < len; at += PART)
        (void)fputs(
            hex_of(text, sizeof(text), (const char *)bytes + at, len - at), to);
}

void base64_print(FILE *to, const void *bytes, size_t len)
{
    enum { PART = 384 };
    char text[PART / 3 * 4 + 1];

    for (size_t at = 0; at < len; at += PART) {
        postbag__base64(
            text, (const char *)bytes + at, len - at < PART ? len - at : PART);
        (void)fputs(text, to);
    }
}
