/* SPDX-License-Identifier: MIT */
/* See detach.h. */
#include "maintenance/detach.h"

#include <stdio.h>
#include <string.h>

#include "base/lesser.h"
#include "base/moment.h"
#include "db/db.h"
#include "inbox/withdrawal/run_epoch.h"
#include "outbox/fence.h"
#include "outbox/held_store.h"
#include "outbox/receipt_store.h"

enum {
    GRACE_US = 60 * 1000 * 1000,
    CHECK_US = 10 * 1000 * 1000,
    BATCH_ROWS = 1024
};

void postbag__detach_init(struct detach *d, struct db *db, struct lease *lease,
    const struct log *log, const struct detach_options *options)
{
    memset(d, 0, sizeof(*d));
    d->db = db;
    d->lease = lease;
    d->log = log;
    d->options = *options;
}

/* Returns wait_us, or the option detach_after_s if that is set and shorter. */
static int64_t at_most_after(const struct detach *d, int64_t wait_us)
{
    int64_t after_us = (int64_t)d->options.after_s * 1000000;

    return after_us != 0 && after_us < wait_us ? after_us : wait_us;
}

/* Saves the detach options in the database.  A failure is not returned, and the
 * save is retried later.  On a full disk, returning the error would prevent the
 * very detach that frees space. */
static void store_options(struct detach *d)
{
    d->are_options_stored =
        postbag__detach_store_save(d->db, d->lease, &d->options) == POSTBAG_OK;
}

void postbag__detach_begin(struct detach *d, int64_t now_us)
{
    store_options(d);
    d->is_running = 0;
    d->rows = 0;
    d->bytes = 0;
    d->next_us = now_us + at_most_after(d, GRACE_US);
}

static int is_on(const struct detach *d)
{
    return d->options.after_s != 0 || d->options.after_bytes != 0;
}

/* ---- finding a destination over a limit ---- */

/* Copies the name that `s` has found, if any, to d->other, and finishes `s`. */
static int take_other(struct detach *d, struct stmt *s, int found)
{
    if (found == 1)
        (void)snprintf(
            d->other, sizeof(d->other), "%s", postbag__col_string(s, 0));
    postbag__finish(s);
    return found;
}

static int find_over_bytes(struct detach *d)
{
    struct stmt s;
    int found = SQL_SELECT(d->db, &s,
        "SELECT d.name FROM outbox_dest d WHERE d.name <> ?1"
        " AND (SELECT sum(settled_bytes) FROM outbox_cursor WHERE dest = ?1)"
        "  - (SELECT sum(settled_bytes) FROM outbox_cursor WHERE dest = d.name)"
        "  >= ?2 ORDER BY d.name LIMIT 1",
        SQL_TEXT(d->lease->dest), SQL_INT(d->options.after_bytes));

    return take_other(d, &s, found);
}

/* Finds a destination that has fallen behind by more than detach_after_s.
 *
 * In each lane, the query compares our cursor (m) with the other destination's
 * cursor (t).  The age of the oldest row between the two cursors says how far the
 * other destination is behind.
 * - A row counts even if it is addressed to a third destination, because the
 *   lagging cursor still keeps it in the log.
 * - A row of unknown age counts as new.
 * - The redundant "priority > 0" makes SQLite use the index of urgent rows. */
static int find_over_age(struct detach *d, int64_t now_us)
{
    const struct lease *l = d->lease;
    const struct postbag_port *port = l->shared->port;
    struct stmt s;
    int found = SQL_SELECT(d->db, &s,
        "SELECT t.dest FROM outbox_cursor t"
        " CROSS JOIN outbox_cursor m ON m.dest = ?1 AND m.lane = t.lane"
        " CROSS JOIN outbox o ON o.seq = iif(t.lane = 0,"
        "  (SELECT seq FROM outbox WHERE seq > t.acked AND seq <= m.acked"
        "    AND priority = 0 ORDER BY seq LIMIT 1),"
        "  (SELECT seq FROM outbox WHERE seq > t.acked AND seq <= m.acked"
        "    AND priority = t.lane AND priority > 0 ORDER BY seq LIMIT 1))"
        " WHERE t.dest <> ?1 AND ?2 <= CASE"
        "  WHEN substr(o.boot, 1, 8) = substr(?3, 1, 8)" /* 8 is BOOT_MARK */
        "   AND o.mono_ms > 0 THEN ?4 - o.mono_ms"
        "  WHEN o.created_ms >= ?6 THEN ?5 - o.created_ms ELSE 0 END"
        " ORDER BY t.dest LIMIT 1",
        SQL_TEXT(l->dest), SQL_INT((int64_t)d->options.after_s * 1000),
        SQL_BLOB(l->boot, sizeof(l->boot)), SQL_INT(now_us / 1000),
        SQL_INT(port->wall_ms(port->ctx)), SQL_INT(POSTBAG_CLOCK_IS_SET_MS));

    return take_other(d, &s, found);
}

/* Reads our own cursors into d->upto. */
static int read_ours(struct detach *d)
{
    struct stmt s;
    int found = SQL_SELECT(d->db, &s,
        "SELECT acked FROM outbox_cursor WHERE dest = ?1 ORDER BY lane",
        SQL_TEXT(d->lease->dest));

    for (int i = 0; i < POSTBAG__LANES && found == 1; i++) {
        d->upto[i] = postbag__col_i64(&s, 0);
        if (i + 1 < POSTBAG__LANES)
            found = postbag__row(&s);
    }
    postbag__finish(&s);
    return found;
}

/* With overflow = drop_oldest, finds a destination whose backlog nearly fills the
 * outbox.  Only the cursor of its bulk lane will be moved, because drop_oldest
 * never drops urgent messages. */
static int find_lag(struct detach *d)
{
    int found = postbag__limit_find_lag(d->db, d->lease->dest, &d->lag);

    if (found == 1)
        found = read_ours(d);
    memcpy(d->other, d->lag.dest, sizeof(d->other));
    for (int i = 1; i < POSTBAG__LANES; i++)
        d->upto[i] = 0;
    return found;
}

/* Looks for a destination to detach.  If it finds one, it stores the name in
 * d->other and the new cursor positions in d->upto.  Returns 1 if it found one, 0
 * if not, or an error. */
static int find(struct detach *d, int64_t now_us)
{
    int found;

    if (d->is_partial)
        return find_lag(d);
    found = d->options.after_bytes != 0 ? find_over_bytes(d) : 0;
    if (found == 0 && d->options.after_s != 0)
        found = find_over_age(d, now_us);
    return found == 1 ? read_ours(d) : found;
}

/* ---- moving the other destination's cursors ---- */

struct jump {
    struct detach *d;
    struct lost run; /* consecutive dropped rows, not recorded yet */
    int64_t rows;    /* rows settled in this batch */
    struct moment now;
    int is_cut; /* the batch is full, and another must follow */
    struct dest other;
    struct lane lanes[POSTBAG__LANES];
};

static int record(struct jump *j)
{
    int err = POSTBAG_OK;

    if (j->run.n != 0)
        err =
            postbag__lost_note(&j->other, &j->run, "detached", j->now.wall_ms);
    j->d->rows += j->run.n;
    j->d->bytes += j->run.bytes;
    memset(&j->run, 0, sizeof(j->run));
    return err;
}

static int drop(struct jump *j, struct lane *l, const struct scanned *row)
{
    int err = POSTBAG_OK;

    if (j->run.n > 0 && j->run.hi + 1 != row->seq)
        err = record(j);
    if (j->run.n == 0)
        j->run.lo = row->seq;
    j->run.hi = row->seq;
    j->run.n++;
    j->run.bytes += row->bytes;
    l->gain.dropped++;
    return err;
}

/* Moves the slow destination's cursor past one row, and drops the row.  Two kinds
 * of row are not dropped: a row that is not addressed to that destination, and a
 * held row, which stays in outbox_held. */
static int pass(struct jump *j, struct lane *l, const struct scanned *row)
{
    struct detach *d = j->d;

    l->acked = row->seq;
    l->gain.rows++;
    l->gain.bytes += row->bytes;
    j->rows++;
    /* For drop_oldest, only a part of the backlog is dropped.  Stop at this row if
     * enough rows and bytes have been freed. */
    if (d->is_partial) {
        d->lag.rows--;
        d->lag.bytes -= row->bytes;
        if (d->lag.rows <= 0 && d->lag.bytes <= 0)
            d->upto[0] = row->seq;
    }
    if (!row->is_ours) {
        l->gain.passed++;
        return POSTBAG_OK;
    }
    int is_held = postbag__held_exists(&j->other, row->seq);
    if (is_held < 0)
        return is_held;
    return is_held ? POSTBAG_OK : drop(j, l, row);
}

static int pass_rows(struct jump *j, int lane)
{
    struct lane *l = &j->lanes[lane];
    uint32_t limit = (uint32_t)(BATCH_ROWS - j->rows);
    uint32_t count = 0;
    const int64_t *upto = &j->d->upto[lane]; /* pass() may lower it */
    struct scan scan;
    struct scanned row;
    int err;

    postbag__scan_begin(&scan, &j->other, lane, l->acked, limit);
    while ((err = postbag__scan_next(&scan, &row)) == 1 && row.seq <= *upto) {
        err = pass(j, l, &row);
        if (err != POSTBAG_OK)
            break;
        count++;
    }
    postbag__scan_end(&scan);
    if (count == limit)
        j->is_cut = 1;
    else
        l->acked = *upto;
    return err < 0 ? err : record(j);
}

/* Moves the slow destination's cursor forward in one lane, so that the purge can
 * delete the rows that are skipped.
 *
 * Messages that still await a receipt would keep the purge from deleting the lane's
 * rows.  So they become dead letters before the move. */
static int jump_lane(struct jump *j, int lane)
{
    struct lane *l = &j->lanes[lane];

    if (l->acked >= j->d->upto[lane])
        return POSTBAG_OK;
    int is_full = j->rows == BATCH_ROWS ? 1
                                        : postbag__receipt_abandon(
                                              &j->other, lane, j->now.wall_ms);
    if (is_full == 1) {
        j->rows = BATCH_ROWS;
        j->is_cut = 1;
        return POSTBAG_OK;
    }
    int err = is_full == 0 ? pass_rows(j, lane) : is_full;
    if (err == POSTBAG_OK)
        err = postbag__outbox_save(&j->other, lane, l, l->acked);
    if (err == POSTBAG_OK && postbag__has_receipts(j->d->db))
        err = postbag__receipt_save(&j->other, lane, l->acked);
    /* Record the time of the move in outbox_acks.  The purge keeps the skipped rows
     * for keep_s seconds after that time. */
    if (err == POSTBAG_OK)
        err = postbag__outbox_note_ack(&j->other, lane, l->acked, &j->now);
    return err;
}

/* Moves the cursors of the destination d->other.  Its relay is fenced first, so
 * that it cannot save the old cursors again.
 *
 * Returns 1 if rows were settled, 0 if not, or an error.  The result is also 0 if
 * the destination has been removed. */
static int jump(struct jump *j)
{
    int err = postbag__fence(&j->other);

    if (err != 1)
        return err;
    /* Damage to the inbox must not keep the outbox full. */
    err = postbag__runs_skip_epoch(j->other.db, j->other.name);
    if (err == POSTBAG_OK || err == POSTBAG_ECORRUPT)
        err = postbag__outbox_load(&j->other, j->lanes);
    for (int i = 0; i < POSTBAG__LANES && err == POSTBAG_OK; i++)
        err = jump_lane(j, i);
    return err == POSTBAG_OK ? j->rows > 0 : err;
}

/* ---- steps ---- */

/* Detaches one batch of rows.  Returns 1 if it has committed, 0 if there was
 * nothing to do, or an error.
 *
 * The caller found the slow destination outside a transaction, and that
 * destination's relay may have caught up since.  So the first batch repeats the
 * search inside its transaction. */
static int run_batch(struct detach *d, struct jump *j, int64_t now_us)
{
    int err = postbag__lease_begin(d->lease, DB_FULL);

    if (err != POSTBAG_OK)
        return err;
    /* Until we had the lock, the other relay could record times after now_us. */
    j->now = postbag__moment_now(d->lease->shared->port, d->lease->boot);
    int found = d->is_running ? 1 : find(d, now_us);
    int has_moved = found == 1 ? jump(j) : found;
    if (has_moved != 1) {
        postbag__lease_rollback(d->lease);
        return has_moved;
    }
    err = postbag__lease_end(d->lease, POSTBAG_OK);
    return err == POSTBAG_OK ? 1 : err;
}

/* Begins a detach if one is needed, or continues the running one.  Returns 1 after
 * a batch, 0 if there is nothing to do, or an error. */
static int detach_some(struct detach *d, int is_partial, int64_t now_us)
{
    if (!d->is_running) {
        d->is_partial = is_partial;
        int found = find(d, now_us);
        if (found != 1)
            return found;
    }
    struct jump j = {.d = d, .other = {.db = d->db, .name = d->other}};
    const struct detach before = *d;
    int result = run_batch(d, &j, now_us);

    if (result < 0) {
        *d = before;
        return result;
    }
    d->is_running = j.is_cut;
    if (d->is_running)
        return result;
    if (d->rows > 0)
        postbag__log(d->log, POSTBAG_LOG_ERROR, POSTBAG_OK,
            "destination %s is detached: %lld messages (%lld bytes) that waited"
            " for it are dropped; outbox_lost names them",
            d->other, (long long)d->rows, (long long)d->bytes);
    d->rows = 0;
    d->bytes = 0;
    return result;
}

/* With overflow = drop_oldest, checks whether another destination's backlog
 * nearly fills the outbox.  If so, it drops that destination's oldest bulk rows.
 *
 * The check runs after a put or one of our own commits, so that fast puts cannot
 * fill the outbox unnoticed.
 *
 * The check also runs if CHECK_US has passed since the last one, in order to
 * notice new limits and destinations.  That is not urgent, so an idle relay is
 * not woken for it. */
static int follow_limits(struct detach *d, int64_t now_us)
{
    int64_t changes = d->lease->anchor.newest + d->db->commits;

    if (now_us < d->lag_us && (!d->lag.can_occur || changes == d->lag_changes))
        return POSTBAG_OK;
    int result = detach_some(d, 1, now_us);
    d->lag_changes = changes;
    d->is_lag_due = result != 0 && d->lag.can_occur;
    d->lag_us = d->is_lag_due ? now_us : now_us + CHECK_US;
    return result < 0 ? result : POSTBAG_OK;
}

int postbag__detach_step(struct detach *d, int64_t now_us)
{
    if (is_on(d) && now_us >= d->next_us) {
        if (!d->are_options_stored)
            store_options(d);
        int result = detach_some(d, 0, now_us);
        if (result != 0)
            return result < 0 ? result : POSTBAG_OK;
        d->next_us = now_us + at_most_after(d, CHECK_US);
    }
    return follow_limits(d, now_us);
}

int64_t postbag__detach_deadline(const struct detach *d)
{
    return lesser(is_on(d) ? d->next_us : INT64_MAX,
        d->is_lag_due ? d->lag_us : INT64_MAX);
}
