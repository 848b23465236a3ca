/* SPDX-License-Identifier: MIT */
/*
 * The relay's log, on standard error: journald and our init scripts take the
 * level from <N>, people see words.  Warnings and notices are limited, since a
 * log may be on flash; errors are rare, and debug lines were asked for.
 * Lines go through stderr_queue.h; those that it drops are counted.
 */
#ifndef POSTBAG_CLI_JOURNAL_H
#define POSTBAG_CLI_JOURNAL_H

/* name: of the database, where there are several; else "".  Any thread. */
void journal_say(int level, const char *name, const char *text);
/* "name: text", with no level and no rate limit.  Any thread. */
void journal_plain(const char *name, const char *text);
/* Say how many lines were left out, and begin anew. */
void journal_flush(void);

#endif
