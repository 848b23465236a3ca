/* SPDX-License-Identifier: MIT */
/*
 * Where a worker continues its search for a consumer's next command, so that it
 * need not examine again all that wait for a retry, or behind one.  A bookmark
 * can only delay a command: the search itself keeps the order of keys.
 *
 * A skipped command becomes ready when its retry is due, when the one before it
 * in its key ends, or by an operator's requeue or discard.  All three are noticed
 * at once.  Changes by other SQL are noticed within a minute.
 */
#ifndef POSTBAG_SRC_BOOKMARK_H
#define POSTBAG_SRC_BOOKMARK_H

#include "inbox/inbox_store.h"

/* Start with all zeros. */
struct bookmark {
    int64_t after;   /* no command up to this arrival was ready */
    int64_t newest;  /* the last unfinished one when the search began */
    int64_t retried; /* the last skipped one with a key that was found again */
    int64_t repairs;
    int64_t until_ms;
};

/* Is a command ready?  1, 0 or an error.  If one is, *from is its arrival, for
 * postbag__inbox_next. */
POSTBAG_CHECK int postbag__bookmark_find(struct bookmark *b, struct db *db,
    const char *consumer, const struct inbox_now *now, int64_t *from);

/* Resets the bookmarks of all processes, in the caller's transaction. */
POSTBAG_CHECK int postbag__bookmarks_reset(struct db *db);

#endif
