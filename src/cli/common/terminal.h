/* SPDX-License-Identifier: MIT */
/* Fits text to a terminal.  Widths are in columns.  All text here is valid
 * UTF-8 without control characters, as out_plain prints it. */
#ifndef POSTBAG_CLI_TERMINAL_H
#define POSTBAG_CLI_TERMINAL_H

#include <stddef.h>
#include <stdio.h>

/* The size that the terminal reports, else COLUMNS, else 80.  0: fd is not a
 * terminal. */
int terminal_width(int fd);

int terminal_text_width(const char *text);
/* The length in bytes of the longest start of text that fits the width. */
size_t terminal_prefix(const char *text, int width);
/* The longest end of text that fits the width. */
const char *terminal_suffix(const char *text, int width);

/* Lines for stdout.  On a terminal, long ones are folded between words.  They
 * may contain the colours of out_color. */
struct folded {
    FILE *to; /* the stream that the caller prints to */
    char *text;
    size_t len;
};

void folded_begin(struct folded *f);
/* Print the lines.  The continuation of a folded line is indented by `indent`. */
void folded_end(struct folded *f, int indent);

#endif
