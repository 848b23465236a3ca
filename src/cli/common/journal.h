/* SPDX-License-Identifier: MIT */
/*
 * The relay's log, on standard error.  Each line starts with its level: <N> for
 * journald and our init scripts, or a word on a terminal.  Warnings and notices
 * are rate-limited, since the log may be on flash.  Errors and debug lines are
 * not: errors are rare, and the user asked for debug lines.  All lines go
 * through stderr_queue.h, and those that it drops are counted.
 */
#ifndef POSTBAG_CLI_JOURNAL_H
#define POSTBAG_CLI_JOURNAL_H

/* Log a line.  `name` is the database's name if there are several, and
 * otherwise "".  Any thread may call this. */
void journal_write(int level, const char *name, const char *text);
/* Print "name: text", with no level and no rate limit.  Any thread may call
 * this. */
void journal_plain(const char *name, const char *text);
/* Log how many lines were left out, and restart the rate limit. */
void journal_flush(void);

#endif
