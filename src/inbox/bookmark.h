/* SPDX-License-Identifier: MIT */
/*
 * A bookmark is the position at which a worker continues its search for a
 * consumer's next command.  With it, the worker need not rescan the commands that
 * wait for a retry, or for an older command of their key.
 *
 * A wrong bookmark can delay a command.  It cannot reorder the commands of a key,
 * because the search itself checks that order.
 *
 * The search goes back to a skipped command at once in three cases:
 * - The command's retry is due.
 * - The previous command of its key is finished.
 * - An operator has requeued or discarded a command.
 *
 * If a command becomes ready through any other change to the database, the search
 * finds it within a minute.
 */
#ifndef POSTBAG_SRC_BOOKMARK_H
#define POSTBAG_SRC_BOOKMARK_H

#include "inbox/inbox_store.h"

/* Start with all zeros. */
struct bookmark {
    int64_t after; /* no command up to this arrival number was ready to run */
    /* The arrival number of the newest unfinished command when the search began.
     * If the search finds nothing, `after` moves to this number. */
    int64_t newest;
    /* The arrival number at which to restart the search, or 0.
     *
     * The search can go back to a skipped command, for example for a retry.  Later
     * commands with the same key may be waiting for that command, and were skipped
     * too.  So this field remembers the command, and the search restarts there once
     * the command is finished.  A command without a key is not remembered, unless
     * its row is damaged and the key is thus unknown. */
    int64_t retried;
    int64_t repairs;
    int64_t until_ms;
};

/* Searches for the consumer's next command that is ready to run.  Returns 1 if
 * there is one, 0 if not, or an error.  If it returns 1, *from is the command's
 * arrival number, to pass to postbag__inbox_next. */
POSTBAG_CHECK int postbag__bookmark_find(struct bookmark *b, struct db *db,
    const char *consumer, const struct inbox_now *now, int64_t *from);

/* Makes the workers of all processes search the inbox from its start again.  Runs
 * in the caller's transaction. */
POSTBAG_CHECK int postbag__bookmarks_reset(struct db *db);

#endif
