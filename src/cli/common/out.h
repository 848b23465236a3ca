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

/* Format a text of any length and print it as out_plain does, so an argument
 * may be a user's text.  Newlines, tabs and colour codes are escaped too, also in
 * the format.  Use %jd for an int64_t.  out_line appends a real newline. */
#define OUT_FORMAT(at, first) __attribute__((format(printf, at, first)))
OUT_FORMAT(2, 3) void out_text(FILE *to, const char *format, ...);
OUT_FORMAT(2, 3) void out_line(FILE *to, const char *format, ...);
OUT_FORMAT(2, 0) void out_vtext(FILE *to, const char *format, va_list args);

/* Is it valid UTF-8, which json_text_n prints without loss? */
int out_is_utf8(const char *text, size_t len);

/* Fill out with the hex digits of as many bytes as fit, and return it. */
const char *hex_of(char *out, size_t size, const void *bytes, size_t len);

/* Print the encoded bytes, without a newline. */
void hex_print(FILE *to, const void *bytes, size_t len);
void base64_print(FILE *to, const void *bytes, size_t len);

/* ---- JSON, as a stream ------------------------------------------------- */

struct json {
    FILE *to;
    int is_first;   /* the next value is the first of its object or array */
    int is_unknown; /* while it is set, all numbers are null */
};

/* With name NULL, the value is an array element or the whole document. */
void json_open(struct json *j, const char *name, char bracket);
void json_close(struct json *j, char bracket);
/* Prints null if text is NULL. */
void json_text(struct json *j, const char *name, const char *text);
void json_text_n(
    struct json *j, const char *name, const char *text, size_t len);
/* Bytes, encoded by hex_print or base64_print; the result needs no escaping. */
void json_bytes(struct json *j, const char *name,
    void (*print)(FILE *to, const void *bytes, size_t len), const void *bytes,
    size_t len);
void json_number(struct json *j, const char *name, int64_t n);
/* A number, or null if it is not known. */
void json_maybe(struct json *j, const char *name, int64_t n, int is_known);
void json_bool(struct json *j, const char *name, int is_true);
/* Prints the time in UTC, as in RFC 3339, or null for 0. */
void json_time(struct json *j, const char *name, int64_t ms);

/* ---- times, sizes, rates and ids ---------------------------------------- */

/* Each words_* function fills a struct words and returns its text. */
struct words {
    char text[48];
};
/* Returns "-" for 0, and for a time that is out of range. */
const char *words_time(struct words *buf, int64_t ms);
const char *words_span(struct words *buf, int64_t ms);         /* "3 h 12 m" */
const char *words_bytes(struct words *buf, int64_t n);         /* "1.2 MiB" */
const char *words_rate(struct words *buf, int64_t per_1000_s); /* "2.5/s" */
const char *words_id(struct words *buf, const struct postbag_id *id);

/* The same texts, valid until the end of the enclosing block. */
#define AS_TIME(ms) words_time(&(struct words){""}, ms)
#define AS_SPAN(ms) words_span(&(struct words){""}, ms)
#define AS_BYTES(n) words_bytes(&(struct words){""}, n)
#define AS_RATE(n) words_rate(&(struct words){""}, n)
#define AS_ID(id) words_id(&(struct words){""}, id)

/* Whether stdout is a terminal and the format is not for scripts. */
int out_is_for_terminal(const struct args *args);
/* Whether to use colours on stdout. */
int out_has_color(const struct args *args);
/* Start and end of the colour of a state; "" without colours. */
const char *out_color(int has_color, const char *state);
const char *out_color_end(int has_color);

#endif
