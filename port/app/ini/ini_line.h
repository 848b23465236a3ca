/* SPDX-License-Identifier: MIT */
/* The syntax of one line of an INI file. */
#ifndef POSTBAG_INI_LINE_H
#define POSTBAG_INI_LINE_H

#include <stddef.h>

#include "ini/names.h"

/* A piece of text that need not end with a NUL. */
struct span {
    const char *text;
    size_t len;
};

enum ini_kind { INI_COMMENT, INI_SECTION, INI_PAIR, INI_INVALID };

struct ini_line {
    enum ini_kind kind;
    struct span name; /* the section's name, or the key */
    const char *rest; /* for INI_PAIR: the text after the = or : */
};

struct ini_line ini_line_read(const char *line);

/* Returns the value in `rest` as it is written.  The value ends at a
 * semicolon that follows a blank.  Only ASCII white space is trimmed. */
struct span ini_literal(const char *rest);

/* Returns the value in `rest`, without a trailing comment and without
 * surrounding blanks or quotes.  Sets *is_quoted to 1 if it had quotes, else to
 * 0.  Set has_filters if the value holds MQTT topic filters.  A # at the start
 * of a filter or of a topic level is then a wildcard, and does not begin a
 * comment. */
struct span ini_value(const char *rest, int has_filters, int *is_quoted);

/* Like ini_value, for a name such as a client ID.  A # begins a comment only if it
 * has a blank on both sides, so "gateway #12" is a name. */
struct span ini_name(const char *rest, int *is_quoted);

/* Returns 1 if `s` equals `word`, ignoring case. */
int span_is(struct span s, const char *word);

#endif
