/* SPDX-License-Identifier: MIT */
/*
 * A queue of lines that a separate thread writes to stderr.  The relay must not
 * write them itself, because that can block for ever (an unread pipe, a stopped
 * terminal, a hung journald).
 */
#ifndef POSTBAG_CLI_STDERR_QUEUE_H
#define POSTBAG_CLI_STDERR_QUEUE_H

#include <stdbool.h>
#include <stddef.h>

/* Start the writer thread.  Call this only once.  While that thread does not
 * run, stderr_queue_add writes to standard error directly. */
void stderr_queue_start(void);
/* Wait until the queued lines are written.  Give up after a second without
 * progress. */
void stderr_queue_stop(void);

/* Queue whole lines.  Returns false, and drops them, if the queue is full.  Any
 * thread may call this. */
bool stderr_queue_add(const char *text, size_t len);
/* Wait briefly until the queued lines are written, so that a crash right afterwards
 * does not lose them.  Only one thread may call this at a time.
 *
 * Two rules keep a blocked stderr from slowing the caller down:
 * - All calls together wait for at most one second per minute.
 * - After a wait has timed out, calls return at once until the queue has been
 *   emptied. */
void stderr_queue_sync(void);

#endif
