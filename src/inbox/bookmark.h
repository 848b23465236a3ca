/* SPDX-License-Identifier: MIT */
/*
 * A bookmark is the position at which a worker continues its search for a
 * consumer's next command.  It saves rescanning the commands that wait for a
 * retry, and those that wait behind them.  A wrong bookmark can only delay a
 * command, because the search itself keeps the order within each key.
 *
 * A skipped command becomes ready when its retry is due, when the previous
 * command of its key is finished, or after an operator's requeue or discard.
 * All three are noticed at once.  Changes by other SQL are noticed within a
 * minute.
 */
#ifndef POSTBAG_SRC_BOOKMARK_H
#define POSTBAG_SRC_BOOKMARK_H

#include "inbox/inbox_store.h"

/* Start with all zeros. */
struct bookmark {
    int64_t after; /* no command up to this arrival number was ready to run */
    /* The arrival number of the newest unfinished command when the search
     * began. */
    int64_t newest;
    /* The arrival number of the command that the search last went back for: one
     * that it had skipped, and that became ready later.  It is recorded if the
     * command has a key.  Once the command is finished, the search restarts from
     * here, because later commands of its key may then be ready. */
    int64_t retried;
    int64_t repairs;
    int64_t until_ms;
};

/* Searches for the consumer's next command that is ready to run.  Returns 1 if
 * there is one, 0 if not, or an error.  After 1, *from is the command's arrival
 * number, to pass to postbag__inbox_next. */
POSTBAG_CHECK int postbag__bookmark_find(struct bookmark *b, struct db *db,
    const char *consumer, const struct inbox_now *now, int64_t *from);

/* Makes the workers of all processes search the inbox from its start again.  Runs
 * in the caller's transaction. */
POSTBAG_CHECK int postbag__bookmarks_reset(struct db *db);

#endif
