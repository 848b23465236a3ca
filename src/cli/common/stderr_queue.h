/* SPDX-License-Identifier: MIT */
/*
 * Lines for standard error, written by a thread of their own.  A write there
 * can block for ever (an unread pipe, a stopped terminal, a hung journald), and
 * the relay must not wait for it.
 */
#ifndef POSTBAG_CLI_STDERR_QUEUE_H
#define POSTBAG_CLI_STDERR_QUEUE_H

#include <stdbool.h>
#include <stddef.h>

/* Start the thread; call this once.  Without it, each caller writes directly. */
void stderr_queue_start(void);
/* Wait until the queued lines are written.  Give up after a second without
 * progress. */
void stderr_queue_stop(void);

/* Queue whole lines.  Returns false, and drops them, if the queue is full.  Any
 * thread may call this. */
bool stderr_queue_add(const char *text, size_t len);
/* Wait briefly for the thread to write the queued lines.  A healthy log then
 * has each line before the next event, even a crash.  This does not wait if the
 * thread has not caught up since the last call, and waits at most one second
 * per minute.  Only one thread may call it at a time. */
void stderr_queue_sync(void);

#endif
