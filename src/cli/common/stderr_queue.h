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

/* Start the thread, once.  Without it, each caller writes its own lines. */
void stderr_queue_start(void);
/* Wait for the queued lines, unless none is written for a second. */
void stderr_queue_stop(void);

/* Add whole lines.  false: there is no room, and they are dropped.  Any
 * thread. */
bool stderr_queue_add(const char *text, size_t len);
/* Give the thread a moment to catch up, so that a healthy log has a line before
 * what follows it happens, a crash included.  Never waits for a thread that has
 * not caught up since the last call, and at most a second in a minute.  One
 * thread at a time. */
void stderr_queue_sync(void);

#endif
