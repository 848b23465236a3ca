/* SPDX-License-Identifier: MIT */
/* The SQL statements that read the log, and read and write its cursors. */
#ifndef POSTBAG_SRC_OUTBOX_STORE_H
#define POSTBAG_SRC_OUTBOX_STORE_H

#include "outbox/dest.h"
#include "outbox/lane.h"
#include "outbox/row.h"

/* What postbag__scan_next returns for each log row. */
struct scanned {
    int64_t seq;
    uint32_t bytes;
    /* A hash of the row's key, or of its `coalesce` if it has no key; 0 if it has
     * neither. */
    uint32_t key;
    int is_ours; /* addressed to this destination, or to all */
    int coalesces;
};

/* A running scan of a lane. */
struct scan {
    struct stmt rows;
    int result;      /* the result of the last fetch: 1, 0 or an error */
    int has_started; /* postbag__scan_next was called */
};

/* Has an operator paused the destination?  1, 0, or an error. */
POSTBAG_CHECK int postbag__outbox_is_paused(const struct dest *d);
/* Scans up to `limit` rows of a lane in order, starting above the seq `after`.
 * postbag__scan_next returns 1 for each row, and then 0 or an error.  Always call
 * postbag__scan_end afterwards. */
void postbag__scan_begin(struct scan *s, const struct dest *d, int lane,
    int64_t after, uint32_t limit);
POSTBAG_CHECK int postbag__scan_next(struct scan *s, struct scanned *out);
void postbag__scan_end(struct scan *s);
/* Checks that a scan of the bulk lane has not skipped a row, as a misplaced
 * database page can make it do.  Call it when the scan has jumped from `after` to
 * `seq`.  No bulk row should lie between those two seqs.  The check reads only one
 * log row, the one that precedes `seq`.  It returns ECORRUPT if that is a bulk row
 * inside the jump. */
POSTBAG_CHECK int postbag__outbox_check_jump(
    const struct dest *d, int64_t after, int64_t seq);
/* Reads all columns of the log row `seq`.  Returns OK, ENOTFOUND or another
 * error. */
POSTBAG_CHECK int postbag__outbox_fetch(
    const struct dest *d, int64_t seq, struct arena *arena, struct row *out);
/* Clears row->retain if `row` could overwrite a newer retained message at the
 * broker.  That can happen if a newer retained message has the same topic, and the
 * two are sent out of order.  The order is uncertain if their priorities differ, or
 * if `row` is being retried.
 *
 * This check finds the newer message only if it was forwarded from another broker,
 * because outbox_meta records no others (retain_sql.h). */
POSTBAG_CHECK int postbag__outbox_clear_stale_retain(
    const struct dest *d, struct row *row, int is_retry);
/* Reads the four cursors, and restarts each lane from its cursor. */
POSTBAG_CHECK int postbag__outbox_load(
    const struct dest *d, struct lane lanes[POSTBAG__LANES]);
/* Saves one lane's cursor, its highest reserved seq and its counters.  Call it in
 * a transaction from postbag__lease_begin.  Returns EFENCED if the cursor in the
 * database is ahead of ours. */
POSTBAG_CHECK int postbag__outbox_save(
    const struct dest *d, int lane, const struct lane *l, int64_t sent_hi);
/* Lowers the lane's highest reserved seq to `begun`, the highest seq that may
 * really have been sent.  Later rows are then no longer reserved. */
POSTBAG_CHECK int postbag__outbox_release(
    const struct dest *d, int lane, int64_t begun);
/* Records the time at which the lane's cursor reached the seq `upto`.  The view
 * outbox_status shows that time as published_at. */
POSTBAG_CHECK int postbag__outbox_note_ack(
    const struct dest *d, int lane, int64_t upto, const struct moment *now);

/* Hashes a key or a topic; the result is never 0.  A collision is harmless:
 * messages with two different keys then wait for each other, as if they had the
 * same key. */
uint32_t postbag__outbox_hash(const char *key);

#endif
