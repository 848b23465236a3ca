/* SPDX-License-Identifier: MIT */
/* The status labels, such as "[ ok ]" and "[FAIL]", that begin the output lines
 * of doctor and setup. */
#ifndef POSTBAG_CLI_LABEL_H
#define POSTBAG_CLI_LABEL_H

#include "common/out.h"

/* LABEL_NONE is for a line that only informs, or for something that was not
 * tested. */
enum label { LABEL_NONE, LABEL_OK, LABEL_WARN, LABEL_FAIL };

/* Prints a status label such as "[ ok ]" to stdout.  All labels have the same
 * width.  label_lines decides whether they have colour. */
void label_print(enum label label);

/* Make label_line print labels from now on, if stdout is a terminal. */
void label_lines(const struct args *args);
/* Like label_print, but print nothing unless label_lines has enabled labels.  Piped
 * output gets no labels, since scripts read it. */
void label_line(enum label label);
/* Does label_line print labels? */
int label_is_shown(void);

#endif
