/* SPDX-License-Identifier: MIT */
/* Reads a text file or a pipe line by line, in the caller's buffer.  A line
 * ends with LF, CR LF or CR.  Byte order marks and blank lines are skipped. */
#ifndef POSTBAG_INI_TEXT_FILE_H
#define POSTBAG_INI_TEXT_FILE_H

#include <stdint.h>
#include <stdio.h>

#include "ini/names.h"

/* The caller sets the first four members and zeroes the rest. */
struct text_file {
    FILE *from;
    char *line; /* NUL-terminated; may also contain NUL bytes */
    size_t size;
    uint64_t max_bytes; /* of the whole file; 0: no limit */

    size_t len;
    long long number;      /* of the line, from 1 */
    const char *objection; /* after TEXT_REFUSED: "is UTF-16, ..." */
    uint64_t bytes;
    int is_after_cr;
};

enum text_result {
    TEXT_LINE,
    TEXT_END,
    TEXT_LONG_LINE, /* it has size bytes or more */
    TEXT_REFUSED,
    TEXT_FAILED /* see errno */
};

/* Never waits for a byte beyond the line's end: a pipe may stay silent. */
enum text_result text_file_next(struct text_file *f);

#endif
