/* SPDX-License-Identifier: MIT */
/*
 * A bookmark is the position at which a worker continues its search for a
 * consumer's next command.  It saves rescanning the commands that wait for a
 * retry, and those that wait behind them.  A bookmark can only delay a command:
 * the search itself keeps the order of keys.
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
    int64_t after;  /* no command up to this arrival was ready */
    int64_t newest; /* newest unfinished arrival at the start of the search */
    /* The last skipped command with a key that became ready again.  When it is
     * finished, the search goes back to it, since its successors may be
     * ready. */
    int64_t retried;
    int64_t repairs;
    int64_t until_ms;
};

/* Returns 1 if a command is ready, 0 if none is, or an error.  After 1, *from
 * is the command's arrival, to pass to postbag__inbox_next. */
POSTBAG_CHECK int postbag__bookmark_find(struct bookmark *b, struct db *db,
    const char *consumer, const struct inbox_now *now, int64_t *from);

/* Resets the bookmarks of all processes, in the caller's transaction. */
POSTBAG_CHECK int postbag__bookmarks_reset(struct db *db);

#endif
