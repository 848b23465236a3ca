/* SPDX-License-Identifier: MIT */
/* The marks that begin the lines of doctor and setup. */
#ifndef POSTBAG_CLI_MARK_H
#define POSTBAG_CLI_MARK_H

#include "common/out.h"

/* MARK_NONE: not tested, or only a fact. */
enum mark { MARK_NONE, MARK_OK, MARK_WARN, MARK_FAIL };

/* Prints the mark to stdout, padded to the width of the longest. */
void mark_print(enum mark mark, int has_color);

/* From now on, mark_line prints marks if stdout is a terminal. */
void mark_lines(const struct args *args);
/* Print the mark only if mark_lines enabled marks.  Piped output has none,
 * since scripts read it. */
void mark_line(enum mark mark);
/* Does mark_line print marks? */
int mark_is_shown(void);

#endif
