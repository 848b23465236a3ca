/* SPDX-License-Identifier: MIT */
/* Rewrites JSON5 text (spec.json5.org, with SQLite's additions) as plain JSON,
 * token by token. */
#include "db/db_json5.h"

#include <sqlite3.h>
#include <stdlib.h>
#include <string.h>

static const char punctuation[] = "{}[]:,";
static const char hex_digits[] = "0123456789abcdefABCDEF";
static const char digits[] = "0123456789";

static void put(sqlite3_str *out, const char *text, size_t len)
{
    sqlite3_str_append(out, text, (int)len);
}

static int starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* ---- blanks and comments ---- */

static size_t line_end_length(const char *at)
{
    if (starts_with(at, "\r\n"))
        return 2;
    if (starts_with(at, "\xe2\x80\xa8") || starts_with(at, "\xe2\x80\xa9"))
        return 3;
    return *at == '\n' || *at == '\r';
}

static size_t space_length(const char *at)
{
    static const char *const wide[] = {"\xc2\xa0", "\xe1\x9a\x80",
        "\xe2\x80\xaf", "\xe2\x81\x9f", "\xe3\x80\x80", "\xef\xbb\xbf"};

    if ((unsigned char)*at < 0x80)
        return *at == ' ' || (*at >= '\t' && *at <= '\r');
    /* U+2000 to U+200A */
    if (starts_with(at, "\xe2\x80") && (unsigned char)at[2] >= 0x80 &&
        (unsigned char)at[2] <= 0x8a)
        return 3;
    for (size_t i = 0; i < sizeof(wide) / sizeof(wide[0]); i++)
        if (starts_with(at, wide[i]))
            return strlen(wide[i]);
    return line_end_length(at);
}

/* Returns the length of the white space character or comment at `at`.  Returns 0
 * for an unclosed comment. */
static size_t blank_length(const char *at)
{
    const char *end = at;

    if (*at != '/')
        return space_length(at);
    if (at[1] == '*') {
        end = strstr(at + 2, "*/");
        return end == NULL ? 0 : (size_t)(end + 2 - at);
    }
    while (at[1] == '/' && *end != '\0' && line_end_length(end) == 0)
        end++;
    return (size_t)(end - at);
}

static const char *skip_blanks(const char *at)
{
    size_t len;

    while ((len = blank_length(at)) > 0)
        at += len;
    return at;
}

/* ---- strings ---- */

/* Rewrites one JSON5 escape as JSON, and returns the position after it.  `at`
 * points after the backslash.
 *
 * An escaped NUL becomes an invalid escape, so that every version of SQLite rejects
 * the text.  A NUL would cut the value short. */
static const char *put_escape(sqlite3_str *out, const char *at)
{
    if (*at == '\0' || line_end_length(at) > 0)
        return at + line_end_length(at);
    if (*at == '0' || starts_with(at, "x00"))
        sqlite3_str_appendall(out, "\\!");
    else if (*at == '\'')
        sqlite3_str_appendall(out, "'");
    else if (*at == 'v')
        sqlite3_str_appendall(out, "\\u000b");
    else if (*at == 'x')
        sqlite3_str_appendall(out, "\\u00");
    else
        put(out, at - 1, 2);
    return at + 1;
}

static const char *put_string(sqlite3_str *out, const char *at)
{
    const char quote = *at++;

    put(out, "\"", 1);
    for (;;) {
        size_t len = strcspn(at, quote == '"' ? "\"\\" : "'\"\\");

        put(out, at, len);
        at += len;
        if (*at == '\0')
            return at;
        if (*at == quote)
            break;
        if (*at++ == '"')
            put(out, "\\\"", 2);
        else
            at = put_escape(out, at);
    }
    put(out, "\"", 1);
    return at + 1;
}

/* ---- names, numbers and literals ---- */

static int is_word(const char *at, size_t len, const char *word)
{
    return len == strlen(word) && sqlite3_strnicmp(at, word, (int)len) == 0;
}

/* JSON needs a digit on each side of a decimal point, so this adds zeros. */
static void put_decimal(sqlite3_str *out, const char *at, size_t len)
{
    size_t whole = strspn(at, digits);
    size_t fraction;

    if (at[whole] != '.') {
        put(out, at, len);
        return;
    }
    fraction = strspn(at + whole + 1, digits);
    if (whole == 0 && fraction > 0)
        put(out, "0", 1);
    put(out, at, whole + 1);
    if (fraction == 0)
        put(out, "0", 1);
    put(out, at + whole + 1, len - whole - 1);
}

static void put_value(sqlite3_str *out, const char *at, size_t len)
{
    int is_hex;

    if (is_word(at, len, "NaN") || is_word(at, len, "QNaN") ||
        is_word(at, len, "SNaN")) {
        sqlite3_str_appendall(out, "null");
        return;
    }
    if (len > 1 && (*at == '+' || *at == '-')) {
        put(out, "-", *at == '-');
        at++;
        len--;
    }
    is_hex = len > 2 && sqlite3_strnicmp(at, "0x", 2) == 0 &&
             strspn(at + 2, hex_digits) == len - 2;
    if (is_word(at, len, "Infinity") || is_word(at, len, "Inf") ||
        (is_hex && len - 2 - strspn(at + 2, "0") > 16))
        sqlite3_str_appendall(out, "9e999");
    else if (is_hex)
        sqlite3_str_appendf(out, "%llu", strtoull(at, NULL, 16));
    else
        put_decimal(out, at, len);
}

/* Rewrites one word: all text up to the next blank, quote or punctuation. */
static const char *put_word(sqlite3_str *out, const char *at)
{
    size_t len = 1;

    while (strchr("{}[]:,\"'/", at[len]) == NULL && space_length(at + len) == 0)
        len++;
    if (*skip_blanks(at + len) == ':')
        sqlite3_str_appendf(out, "\"%.*s\"", (int)len, at);
    else
        put_value(out, at, len);
    put(out, " ", 1); /* two words must not merge into one */
    return at + len;
}

/* ---- the function ---- */

static void rewrite(sqlite3_str *out, const char *at)
{
    char previous = ',';

    while (*(at = skip_blanks(at)) != '\0') {
        const char first = *at;

        /* This slash starts no valid comment, so the input is malformed.  Write
         * "/!" to make the output malformed too. */
        if (first == '/') {
            sqlite3_str_appendall(out, "/!");
            return;
        }
        if (first == '"' || first == '\'') {
            at = put_string(out, at);
        } else if (strchr(punctuation, first) == NULL) {
            at = put_word(out, at);
        } else {
            const char *next = skip_blanks(at + 1);
            int is_trailing = first == ',' && (*next == '}' || *next == ']') &&
                              strchr("{[:,", previous) == NULL;

            put(out, at, !is_trailing);
            at = next;
        }
        previous = first;
    }
}

static void json_function(sqlite3_context *ctx, int argc, sqlite3_value **argv)
{
    const char *text;
    sqlite3_str *out;
    int err;
    char *json;

    (void)argc;
    if (sqlite3_value_type(argv[0]) != SQLITE_TEXT) {
        sqlite3_result_value(ctx, argv[0]);
        return;
    }
    text = (const char *)sqlite3_value_text(argv[0]);
    if (text == NULL) {
        sqlite3_result_error_nomem(ctx);
        return;
    }
    out = sqlite3_str_new(sqlite3_context_db_handle(ctx));
    rewrite(out, text);
    /* Append a space, because sqlite3_str_finish returns NULL for an empty
     * string. */
    put(out, " ", 1);
    err = sqlite3_str_errcode(out);
    json = sqlite3_str_finish(out);
    if (err == SQLITE_TOOBIG)
        sqlite3_result_error_toobig(ctx);
    else if (json == NULL)
        sqlite3_result_error_nomem(ctx);
    else
        sqlite3_result_text(ctx, json, -1, sqlite3_free);
}

/*
 * Defines the SQL function postbag_json(), unless it already exists.  Defining it a
 * second time would expire the connection's prepared statements.
 */
int postbag__json5_register(struct db *db)
{
    sqlite3_stmt *probe = NULL;
    int rc = sqlite3_prepare_v2(
        db->handle, "SELECT postbag_json(0)", -1, &probe, NULL);

    (void)sqlite3_finalize(probe);
    if (rc == SQLITE_ERROR)
        rc = sqlite3_create_function(db->handle, "postbag_json", 1,
            SQLITE_UTF8 | SQLITE_DETERMINISTIC, NULL, json_function, NULL,
            NULL);
    return postbag__db_fault(db, rc);
}
