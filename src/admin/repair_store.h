/* SPDX-License-Identifier: MIT */
/*
 * SQL of an operator's repairs: requeue, discard and replay.  Each runs in the
 * caller's write transaction with synchronous=FULL, on any thread.  A message
 * is chosen by id, or by seq if id is NULL.
 */
#ifndef POSTBAG_SRC_REPAIR_STORE_H
#define POSTBAG_SRC_REPAIR_STORE_H

#include "db/db.h"
#include "postbag/admin.h"

/* Makes a row due at once, if it is dead or waiting for a retry.  Adds the number of
 * requeued rows to *count. */
POSTBAG_CHECK int postbag__requeue(struct db *db, const char *dest, int64_t seq,
    const struct postbag_id *id, int64_t *count);
/* Requeues the next batch of dead rows whose seq is above *after.  Sets *after to
 * the batch's last seq, and adds the number of rows to *count.  Returns 1 if more
 * may follow, 0 if not, or an error. */
POSTBAG_CHECK int postbag__requeue_dead(
    struct db *db, const char *dest, int64_t *after, int64_t *count);
/*
 * Drops a held row. Returns ENOTFOUND if it is not held, and EAGAIN if the
 * saved cursor has not passed it yet.
 */
POSTBAG_CHECK int postbag__discard(struct db *db, const char *dest, int64_t seq,
    const struct postbag_id *id, int64_t wall_ms);
/*
 * Queues the settled rows that `which` selects, so that they are sent again.
 * which->dest is required.  A seq or time limit of 0 in `which` means no limit.
 * *count_out gets the number of rows queued.  *next_out gets the seq of the
 * first row that is left for a later call, or 0.
 *
 * One call copies about a MiB at most.  It also stops before the copies would take
 * more than *room bytes, and subtracts their size from *room.
 */
POSTBAG_CHECK int postbag__replay(struct db *db,
    const struct postbag_replay *which, int64_t wall_ms, int64_t *room,
    int64_t *count_out, int64_t *next_out);

#endif
