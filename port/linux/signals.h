/* SPDX-License-Identifier: MIT */
/* The signal masks of our threads. */
#ifndef POSTBAG_LINUX_SIGNALS_H
#define POSTBAG_LINUX_SIGNALS_H

#include <signal.h>
#include <sys/types.h>

/* Blocks all signals in this thread, except faults such as SIGSEGV.  Stores the old
 * mask in *before, unless that is NULL. */
void postbag__linux_block_signals(sigset_t *before);
/* Prepares the signal mask of a new thread that runs command handlers.  Call this
 * first on that thread, with the ID and mask of the thread that started it. */
void postbag__linux_worker_signals(pid_t starter, const sigset_t *inherited);

#endif
