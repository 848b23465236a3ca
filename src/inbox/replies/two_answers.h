/* SPDX-License-Identifier: MIT */
/* Warns when two consumers answer one command, so that its sender gets two
 * outcomes.  It reads the inbox, because another process may give either answer.
 * It runs on the engine's thread. */
#ifndef POSTBAG_SRC_TWO_ANSWERS_H
#define POSTBAG_SRC_TWO_ANSWERS_H

#include "base/log.h"
#include "db/handle.h"
#include "inbox/consumers.h"

/* The caller sets the first four fields, and zeroes the rest. */
struct two_answers {
    struct db *db;
    const struct log *log;
    const struct consumers *consumers;
    int reply_dead; /* the option of that name */

    int has_changed; /* there was a commit since the last search */
    int64_t next_us;
    /* The oldest arrival that was unfinished at the last search, or 0 before it. */
    int64_t from;
    uint64_t warned; /* has a bit for each pair of consumers */
};

/* Errors are ignored, because the search is repeated after the next commit. */
void postbag__two_answers_step(
    struct two_answers *t, int64_t now_us, int did_change);
int64_t postbag__two_answers_deadline(const struct two_answers *t);

#endif
