/* SPDX-License-Identifier: MIT */
/* Records an attempt at a command: its count beforehand, and its result afterwards. */
#ifndef POSTBAG_SRC_HANDLER_RESULT_H
#define POSTBAG_SRC_HANDLER_RESULT_H

#include "inbox/handler_txn.h"

/*
 * Records an attempt on disk before the handler runs, so that the attempt counts
 * even if the handler crashes the process.  The attempt is stored as a failed
 * one, with a retry time.  So after a crash, other commands go first.  The stored
 * error shows whether the previous attempt has crashed too.
 *
 * The function commits, begins a new transaction, and reads the row again.  It
 * returns 1 if the handler may run, 0 if another process has finished the command
 * meanwhile, or an error.
 *
 * is_proven means that, since this process started, the consumer's handler has
 * made the first attempt at some command without crashing.  The flag is never set
 * if the consumer has its own max_attempts or a `slow` function.
 */
int postbag__result_count_first(
    struct handling *h, struct inbox_row *row, int is_proven);

/* Takes back the attempt that postbag__result_count_first has recorded.  This is needed if
 * a storage error has kept the attempt's result from being stored. */
int postbag__result_undo_count(struct handling *h);

/* The result borrows why->status. */
struct outcome postbag__result_of_refusal(const struct inbox_refusal *why);

/* Rolls back, then records the failure in a new transaction.
 * - If the command is dead, the commit is synced.  Later commands of its key may
 *   then run, so a power cut must not bring the command back.
 * - If the command will be retried, no sync is needed.  A power cut that undoes the
 *   commit only makes the next attempt come earlier.
 * - But an attempt that follows a crash is synced.  If its result were lost, it would
 *   look like the second crash. */
int postbag__result_failed(
    struct handling *h, const struct inbox_row *row, const struct outcome *o);

/* Marks the command as done, and commits.  first_seq is the lowest seq that the
 * handler's messages can have. */
int postbag__result_done(
    struct handling *h, const struct inbox_row *row, int64_t first_seq);

#endif
