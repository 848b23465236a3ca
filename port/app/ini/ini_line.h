/* SPDX-License-Identifier: MIT */
/* The syntax of one line of an INI file. */
#ifndef POSTBAG_INI_LINE_H
#define POSTBAG_INI_LINE_H

#include <stddef.h>

#include "ini/names.h"

/* A part of the line. */
struct span {
    const char *text;
    size_t len;
};

enum ini_kind { INI_COMMENT, INI_SECTION, INI_PAIR, INI_INVALID };

struct ini_line {
    enum ini_kind kind;
    struct span name; /* of the section, or the key */
    const char *rest; /* of a pair: all that follows its = or : */
};

struct ini_line ini_line_read(const char *line);

/* The value in rest as release 0.1.0 read it: up to a semicolon that follows
 * a blank, without ASCII white space around it. */
struct span ini_literal(const char *rest);

/* The value in rest without blanks of any kind, a pair of quotes around it and
 * a comment.  In a list of topic filters, a # that begins a filter or a level
 * is no comment.  is_quoted is set to 0 or 1. */
struct span ini_value(const char *rest, int has_filters, int *is_quoted);

/* Is it this word, in any case? */
int span_is(struct span s, const char *word);

#endif
