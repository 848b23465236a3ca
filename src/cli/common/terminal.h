/* SPDX-License-Identifier: MIT */
/* Fits text to a terminal.  Widths are in columns.  All text here is valid
 * UTF-8 without control characters, as out_plain prints it. */
#ifndef POSTBAG_CLI_TERMINAL_H
#define POSTBAG_CLI_TERMINAL_H

#include <stddef.h>
#include <stdio.h>

/* Return the width that the terminal reports.  If it reports none, return
 * $COLUMNS, or 80.  Returns 0 if `fd` is not a terminal. */
int terminal_width(int fd);

int terminal_text_width(const char *text);
/* Return the length in bytes of the longest prefix of `text` that fits in
 * `width` columns. */
size_t terminal_prefix(const char *text, int width);
/* Return the longest suffix of `text` that fits in `width` columns. */
const char *terminal_suffix(const char *text, int width);

/* Collects lines for stdout.  On a terminal, folded_end wraps the long lines
 * between words.  The lines may contain the colour codes of out_color. */
struct folded {
    FILE *to; /* the stream that the caller prints to */
    char *text;
    size_t len;
};

void folded_begin(struct folded *f);
/* Print the collected lines.  Where a line is wrapped, its continuation is
 * indented by `indent` columns. */
void folded_end(struct folded *f, int indent);

#endif
