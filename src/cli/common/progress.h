/* SPDX-License-Identifier: MIT */
/*
 * A progress bar on standard error, if that is a terminal, for work that takes
 * longer than half a second.  A separate thread draws it, since the work may be
 * one long call.  There is one bar at a time.  Only progress_hide may be called
 * outside the main thread.
 */
#ifndef POSTBAG_CLI_PROGRESS_H
#define POSTBAG_CLI_PROGRESS_H

#include <stdint.h>

/* Start the bar with the label `what`, which is not copied. */
void progress_begin(const char *what);
/* Change the label, for a new phase of the work. */
void progress_rename(const char *what);
/* Set how much of the work is done.  A total of 0, the initial value, means
 * unknown.  The bar then moves, but shows no percentage. */
void progress_set(int64_t done, int64_t total);
/* Erase the bar briefly, so that a line can be printed. */
void progress_hide(void);
/* Erase and stop the bar, if there is one.  Call this before the program prints
 * other output. */
void progress_end(void);
/* End the bar.  On a terminal, also print a summary.  For example, if `done` is
 * "archived", the summary can be "12 archived in 3.0 s". */
void progress_total(int64_t count, const char *done);

#endif
