/* SPDX-License-Identifier: MIT */
/* The signal masks of our threads. */
#ifndef POSTBAG_LINUX_SIGNALS_H
#define POSTBAG_LINUX_SIGNALS_H

#include <signal.h>
#include <sys/types.h>

/* Block all signals except those of faults; before may be NULL. */
void postbag__linux_block_signals(sigset_t *before);
/* Call first on a worker, with the ID and mask of the thread that started it. */
void postbag__linux_worker_signals(pid_t starter, const sigset_t *inherited);

#endif
