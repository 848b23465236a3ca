/* SPDX-License-Identifier: MIT */
/*
 * Writes the relay's log to standard error.  On a terminal, errors and warnings
 * start with "error: " and "warning: ".  Elsewhere, each line starts with its
 * level as <N>, for journald and our init scripts.
 *
 * Warnings and notices are rate-limited, because the log may be on flash.
 * Errors have no limit, because they are rare.  Debug lines have no limit,
 * because the user asked for them.
 *
 * All lines pass through the queue of stderr_queue.h.  If that queue drops
 * lines, their number is logged later.
 */
#ifndef POSTBAG_CLI_JOURNAL_H
#define POSTBAG_CLI_JOURNAL_H

/* Log a line.  `name` is the database's name if the relay serves several
 * databases, and otherwise "".  Any thread may call this. */
void journal_write(int level, const char *name, const char *text);
/* Print "name: text", with no level and no rate limit.  Any thread may call
 * this. */
void journal_plain(const char *name, const char *text);
/* Log how many lines the queue has dropped or the rate limit has suppressed.  Then
 * start a new period of the rate limit. */
void journal_flush(void);

#endif
