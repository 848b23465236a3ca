/* SPDX-License-Identifier: MIT */
/* Escaping, JSON, colours. */
#include "common/out.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "flags.h"

/* ---- escaping ---- */

/* Length of the UTF-8 character at s, and its number; 0: it is none (also an
 * overlong form or half of a pair). */
static size_t decode(const unsigned char *s, size_t left, unsigned *code)
{
    size_t len = s[0] < 0x80 ? 1 : s[0] < 0xe0 ? 2 : s[0] < 0xf0 ? 3 : 4;
    unsigned c = len == 1 ? s[0] : s[0] & (0xffu >> (len + 1));

    if (len > left || (s[0] >= 0x80 && s[0] < 0xc2) || s[0] > 0xf4)
        return 0;
    for (size_t i = 1; i < len; i++) {
        if ((s[i] & 0xc0) != 0x80)
            return 0;
        c = c << 6 | (s[i] & 0x3fu);
    }
    if ((len == 3 && c < 0x800) || (len == 4 && c < 0x10000) || c > 0x10ffff ||
        (c >= 0xd800 && c < 0xe000))
        return 0;
    *code = c;
    return len;
}

/* of ASCII or of Latin 1 */
static int is_control(unsigned code)
{
    return code < 0x20 || (code >= 0x7f && code < 0xa0);
}

void out_plain(FILE *to, const char *text, size_t len)
{
    const unsigned char *s = (const unsigned char *)text;

    while (len > 0) {
        unsigned code = 0;
        size_t n = decode(s, len, &code);

        if (n > 0 && !is_control(code)) {
            (void)fwrite(s, 1, n, to);
        } else {
            (void)fprintf(to, "\\x%02x", s[0]);
            n = 1;
        }
        s += n;
        len -= n;
    }
}

/* JSON has no form for bytes that are no UTF-8: the replacement character. */
static void put_json(FILE *to, const char *text, size_t len)
{
    const unsigned char *s = (const unsigned char *)text;

    (void)fputc('"', to);
    while (len > 0) {
        unsigned code = 0xfffd;
        size_t n = decode(s, len, &code);

        if (n == 0 || is_control(code))
            (void)fprintf(to, "\\u%04x", code);
        else if (code == '"' || code == '\\')
            (void)fprintf(to, "\\%c", (int)code);
        else
            (void)fwrite(s, 1, n, to);
        n = n > 0 ? n : 1;
        s += n;
        len -= n;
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
    (void)fprintf(j->to, "%lld", (long long)n);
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
    struct words w;
    const char *text = words_time(&w, ms);

    json_text(j, name, strcmp(text, "-") == 0 ? NULL : text);
}

/* ---- colours ---- */

int out_has_color(const struct args *args)
{
    /* nobody sets the environment here */
    const char *unwanted =
        getenv("NO_COLOR"); /* NOLINT(concurrency-mt-unsafe) */

    return !args->no_color && (unwanted == NULL || unwanted[0] == '\0') &&
           isatty(STDOUT_FILENO);
}

const char *out_color(int has_color, const char *state)
{
    if (!has_color)
        return "";
    if (flag_value("dead, down, no relay, stalled", state) >= 0)
        return "\033[31m";
    if (flag_value("published, done, up", state) >= 0)
        return "\033[32m";
    if (flag_value("pending, sending, due", state) >= 0)
        return "";
    return "\033[33m";
}

const char *out_color_end(int has_color)
{
    return has_color ? "\033[0m" : "";
}
