/* SPDX-License-Identifier: MIT */
/* Output formatting: escaping, JSON, units and colours.  Text from a database
 * or a broker is always escaped, because its control characters could drive the
 * terminal.  Times are UTC. */
#ifndef POSTBAG_CLI_OUT_H
#define POSTBAG_CLI_OUT_H

#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include "common/args.h"
#include "postbag/postbag.h"

/* Print text, with control characters and invalid UTF-8 as \xNN. */
void out_plain(FILE *to, const char *text, size_t len);

/* Like printf, but the result is escaped as by out_plain, so the arguments may
 * be untrusted text.  Newlines, tabs and colour codes are escaped too, even
 * those in the format.  Use %jd for an int64_t.  out_line appends a real
 * newline. */
#define OUT_FORMAT(at, first) __attribute__((format(printf, at, first)))
OUT_FORMAT(2, 3) void out_text(FILE *to, const char *format, ...);
OUT_FORMAT(2, 3) void out_line(FILE *to, const char *format, ...);
OUT_FORMAT(2, 0) void out_vtext(FILE *to, const char *format, va_list args);

/* Whether the text is valid UTF-8.  Only then does json_text_n print it without
 * loss. */
int out_is_utf8(const char *text, size_t len);

/* Write the hex digits of as many bytes as fit into `out`, and return `out`. */
const char *hex_of(char *out, size_t size, const void *bytes, size_t len);

/* Print the bytes in hex or in base64, without a newline. */
void hex_print(FILE *to, const void *bytes, size_t len);
void base64_print(FILE *to, const void *bytes, size_t len);

/* ---- JSON, as a stream ------------------------------------------------- */

struct json {
    FILE *to;
    int is_first; /* the next value is the first of its object or array */
    /* While this is set, json_number prints null instead of the number. */
    int is_unknown;
};

/* Each json_* function prints a member with the key `name`.  If `name` is NULL,
 * it prints an array element or the whole document instead. */
void json_open(struct json *j, const char *name, char bracket);
void json_close(struct json *j, char bracket);
/* Closes the whole document and ends its line. */
void json_end(struct json *j, char bracket);
/* Prints null if text is NULL. */
void json_text(struct json *j, const char *name, const char *text);
void json_text_n(
    struct json *j, const char *name, const char *text, size_t len);
/* Prints the bytes as a string, encoded by `print`.  Pass only hex_print or
 * base64_print, because the encoded text is not escaped. */
void json_bytes(struct json *j, const char *name,
    void (*print)(FILE *to, const void *bytes, size_t len), const void *bytes,
    size_t len);
void json_number(struct json *j, const char *name, int64_t n);
/* Prints the number `n`, or null if is_known is 0. */
void json_maybe(struct json *j, const char *name, int64_t n, int is_known);
void json_bool(struct json *j, const char *name, int is_true);
/* Prints the time in UTC, as in RFC 3339, or null for 0. */
void json_time(struct json *j, const char *name, int64_t ms);

/* ---- times, sizes, rates and ids ---------------------------------------- */

/* A buffer for a short text.  Each words_* function formats a value into it, and
 * returns the text. */
struct words {
    char text[48];
};
/* Returns "-" for 0, and for a time that is out of range. */
const char *words_time(struct words *buf, int64_t ms);
const char *words_span(struct words *buf, int64_t ms);         /* "3 h 12 m" */
const char *words_bytes(struct words *buf, int64_t n);         /* "1.2 MiB" */
const char *words_rate(struct words *buf, int64_t per_1000_s); /* "2.5/s" */
const char *words_id(struct words *buf, const struct postbag_id *id);

/* These call the words_* functions with a temporary buffer.  The text is valid
 * until the end of the enclosing block. */
#define AS_TIME(ms) words_time(&(struct words){""}, ms)
#define AS_SPAN(ms) words_span(&(struct words){""}, ms)
#define AS_BYTES(n) words_bytes(&(struct words){""}, n)
#define AS_RATE(n) words_rate(&(struct words){""}, n)
#define AS_ID(id) words_id(&(struct words){""}, id)

/* Returns 1 if stdout is a terminal and the output format is meant for people. */
int out_is_for_terminal(const struct args *args);
/* Whether to use colours on stdout. */
int out_has_color(const struct args *args);
/* The escape sequences that start and end the colour for a state such as "dead".
 * Both are "" if has_color is 0. */
const char *out_color(int has_color, const char *state);
const char *out_color_end(int has_color);

#endif
