/* SPDX-License-Identifier: MIT */
/*
 * A bar on standard error, if that is a terminal, for work that takes longer
 * than half a second.  A thread of its own draws it, since the work may be one
 * long call.  One at a time; all functions on the main thread.
 */
#ifndef POSTBAG_CLI_PROGRESS_H
#define POSTBAG_CLI_PROGRESS_H

#include <stdint.h>

void progress_begin(const char *what);
/* total 0, as at the beginning: nobody knows; the bar only shows life. */
void progress_set(int64_t done, int64_t total);
/* Wipe it: before anything else is printed.  Fine if there is none. */
void progress_end(void);

#endif
