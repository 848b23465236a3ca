/* SPDX-License-Identifier: MIT */
/*
 * A bar on standard error, if that is a terminal, for work that takes longer
 * than half a second.  A thread of its own draws it, since the work may be one
 * long call.  One at a time; all but progress_hide on the main thread.
 */
#ifndef POSTBAG_CLI_PROGRESS_H
#define POSTBAG_CLI_PROGRESS_H

#include <stdint.h>

/* what: borrowed. */
void progress_begin(const char *what);
/* For a new phase of the work. */
void progress_rename(const char *what);
/* total 0, as at the beginning: it is unknown, and the bar only moves. */
void progress_set(int64_t done, int64_t total);
/* Wipe it for a moment, so that a line can be printed. */
void progress_hide(void);
/* Wipe it: before anything else is printed.  Fine if there is none. */
void progress_end(void);
/* End it, and on a terminal print "COUNT done in TIME". */
void progress_total(int64_t count, const char *done);

#endif
