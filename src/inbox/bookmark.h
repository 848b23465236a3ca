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
    /* The arrival number of a skipped command that the search has gone back to, for
     * example because its retry was due.  It is set if the command has a key,
     * because later commands of that key may be waiting.  It is also set for a
     * damaged row, whose key is unknown.  Once the command is finished, the search
     * restarts from this number to find those later commands. */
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
