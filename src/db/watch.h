/* SPDX-License-Identifier: MIT */
/*
 * Detects the commits of other database connections, so that the engine sees new
 * messages at once.
 *
 * A commit in this process wakes the engine directly.  For commits of other
 * processes, the port reports each write to the -wal file.  (Watching the whole
 * folder would also wake the relay for writes to unrelated files.)
 *
 * That report comes too early: the commit becomes visible only after its fsync, and
 * the fsync is not reported.  So after each report, PRAGMA data_version is polled,
 * first after 0.2 ms and then at doubling intervals.  This fast polling ends when:
 * - the version has changed, or
 * - ten seconds have passed, which outlasts a card's stall, or
 * - the WAL ends with a visible commit, so no other commit is under way.
 */
#ifndef POSTBAG_SRC_WATCH_H
#define POSTBAG_SRC_WATCH_H

#include "db/db.h"

struct watch {
    struct db *db;
    /* Stays open from postbag__watch_step until postbag__watch_let_go. */
    struct stmt version_pragma;
    int64_t version;
    int64_t poll_us; /* longest interval between two polls */
    int64_t next_us;
    int64_t until_us; /* end of the fast polling after a -wal file event */
    int64_t step_us;
};

void postbag__watch_init(struct watch *w, struct db *db, uint32_t poll_ms);
/* Sets *changed_out to 1 if another connection has committed since the last call.
 * `reasons` is the result of the port's last `wait`, and says why the engine woke.
 *
 * This function leaves a read transaction open, so that the caller's next reads
 * need not take locks again.  End it with postbag__watch_let_go before any
 * write. */
POSTBAG_CHECK int postbag__watch_step(
    struct watch *w, int64_t now_us, unsigned reasons, int *changed_out);
void postbag__watch_let_go(struct watch *w);
/* Schedules the next poll for at_us, and makes that poll report a change even if
 * there is none.  Use it to try again if a change could not be processed.  Also use
 * it after a commit on this connection, which a poll would not detect. */
void postbag__watch_forget(struct watch *w, int64_t at_us);
int64_t postbag__watch_deadline(const struct watch *w);

#endif
