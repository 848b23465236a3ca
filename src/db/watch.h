/* SPDX-License-Identifier: MIT */
/*
 * Detects commits of other connections.
 *
 * A commit in this process wakes the engine directly.  To detect commits of other
 * processes, the port watches the -wal file.  It reports an event when the file is
 * written.  But the commit becomes visible only after its fsync, which causes no
 * event.  So after each event, PRAGMA data_version is polled: first after 0.2 ms,
 * and then at doubling intervals.  Polling ends when the version changes, when a
 * second has passed, or when the WAL has no frame after the last visible commit.
 *
 * The folder is not watched instead, because writes to unrelated files would then
 * wake the relay.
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
/* `reasons` is the result of the last wait (port.h).  Sets *changed_out to 1 if
 * another connection has committed since the last call.  The read snapshot
 * stays open until postbag__watch_let_go, so that reads in between need no
 * locks of their own.  Do not write before that call. */
POSTBAG_CHECK int postbag__watch_step(
    struct watch *w, int64_t now_us, unsigned reasons, int *changed_out);
void postbag__watch_let_go(struct watch *w);
/* Schedules the next poll for at_us, and makes that poll report a change.  Use it
 * if a change could not be processed, or after this connection's own commit. */
void postbag__watch_forget(struct watch *w, int64_t at_us);
int64_t postbag__watch_deadline(const struct watch *w);

#endif
