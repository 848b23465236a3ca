/* SPDX-License-Identifier: MIT */
/* The status marks, such as "[ ok ]" and "[FAIL]", that begin the output lines
 * of doctor and setup. */
#ifndef POSTBAG_CLI_MARK_H
#define POSTBAG_CLI_MARK_H

#include "common/out.h"

/* MARK_NONE is for a line that only informs, or for something that was not
 * tested. */
enum mark { MARK_NONE, MARK_OK, MARK_WARN, MARK_FAIL };

/* Prints a status mark such as "[ ok ]" to stdout.  All marks have the same
 * width.  mark_lines decides whether they have colour. */
void mark_print(enum mark mark);

/* Make mark_line print marks from now on, if stdout is a terminal. */
void mark_lines(const struct args *args);
/* Like mark_print, but print nothing unless mark_lines has enabled marks.  Piped
 * output gets no marks, since scripts read it. */
void mark_line(enum mark mark);
/* Does mark_line print marks? */
int mark_is_shown(void);

#endif
