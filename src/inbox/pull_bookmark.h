/* SPDX-License-Identifier: MIT */
/*
 * Where a writer continues its search for a consumer's next command.  Unlike a
 * worker (bookmark.h), it shares the consumer with other processes, and its
 * transactions are the application's.  So it starts again whenever a retry falls
 * due, after an operator's requeue or discard, and once a minute.
 */
#ifndef POSTBAG_SRC_PULL_BOOKMARK_H
#define POSTBAG_SRC_PULL_BOOKMARK_H

#include "inbox/inbox_store.h"
#include "outbox/writer.h"

/* Like postbag__inbox_next. */
POSTBAG_CHECK int postbag__pull_next(struct postbag_writer *w,
    struct inbox_store *s, const char *consumer, const struct inbox_now *now,
    struct inbox_row *row, int *found_out);

/* Call in the transaction that changes a command. */
void postbag__pull_note_change(struct postbag_writer *w, int64_t arrival);

#endif
