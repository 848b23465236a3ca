/* SPDX-License-Identifier: MIT */
/* Remembers which programs have been sound since the process started, also across a
 * reload.  If such a program lacks a part later, an update is probably under way. */
#ifndef POSTBAG_CLI_HISTORY_H
#define POSTBAG_CLI_HISTORY_H

#include <stdatomic.h>

/* Any thread may use the fields. */
struct program_history {
    atomic_int was_complete; /* its interpreter or loader was installed */
    atomic_int has_run;      /* its libraries were installed too */
};

/* Returns the history of this command line, or NULL if memory runs out.  It is never
 * freed.  Only the main thread may call this. */
struct program_history *history_of(char *const *argv);

#endif
