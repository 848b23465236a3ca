/* SPDX-License-Identifier: MIT */
/* The back end *paces* from its first answer with pause_ms, until an answer lacks that
 * member or a question has been repeated four times.  Meanwhile a backlog starts slowly
 * after a pause, after a connect, and when the bulk_hours begin.  Each answer with
 * pause_ms 0 raises the limit by the number of messages that it confirms, up to
 * receipt_window.  The raised limit survives a reconnect.  The first repeat of a question
 * comes later too, except after a reconnect. */
#include "base/lesser.h"
#include "base/meter.h"
#include "db/db.h"
#include "outbox/detach_store.h"
#include "outbox/gauge.h"
#include "schema/meta_keys.h"
#include "sender/receipts/parts.h"
#include "sender/receipts/receipts.h"

/* The *ramp* is a limit on unconfirmed bulk.  It starts low, doubles in each round
 * trip, and ends with the backlog.  RAMP_IDLE means that the next backlog will be
 * paced.  See "Pacing" in docs/wire-format.md. */
enum { RAMP_START = 4, RAMP_IDLE = INT32_MAX };
enum { MAX_PAUSE_MS = 10 * 60 * 1000, LONG_QUEUE_US = 30 * 1000 * 1000 };
enum { MAX_UNANSWERED = 4, HALF_FULL = 500 };

int postbag__pace_load(struct receipts *r)
{
    int found = SQL_FIND(r->ctx->db,
        "SELECT 1 FROM outbox_meta WHERE key = '" META_PACED "' || ?1",
        SQL_TEXT(r->ctx->config->dest));

    r->ramp = found == 1 && r->ctx->lease->follows_crash ? RAMP_IDLE : 0;
    r->question.pause_ms = found == 1 ? 0 : -1;
    return found < 0 ? found : POSTBAG_OK;
}

int postbag__pace_save(const struct receipts *r)
{
    return SQL_RUN(r->ctx->db,
        r->question.pause_ms < 0
            ? "DELETE FROM outbox_meta WHERE key = '" META_PACED "' || ?1"
            : "INSERT OR IGNORE INTO outbox_meta"
              " VALUES ('" META_PACED "' || ?1, 1)",
        SQL_TEXT(r->ctx->config->dest));
}

int postbag__pace_allows(const struct receipts *r, int lane, uint32_t used)
{
    return lane != 0 || r->ramp == 0 || (r->resume_us == 0 && used < r->ramp);
}

/* Does more bulk wait to be sent than a ramp starts with?  A row of the log counts
 * as bulk until the lane's scan has reached it. */
static int has_backlog(const struct receipts *r, int64_t now_us)
{
    struct lane *l = &r->cursor->lanes[0];
    int64_t rows = r->list.lanes[0].lost + r->cursor->newest - l->scanned;

    if (r->held->retry_ms <= now_us / 1000)
        rows += r->held->stats.live;
    for (uint32_t i = 0; i < l->count && rows <= RAMP_START; i++)
        rows += postbag__lane_at(l, i)->state == ENTRY_READY;
    return rows > RAMP_START;
}

/* Returns half of the bulk that was unconfirmed before an answer confirmed `gain`. */
static int64_t half_pace(const struct receipts *r, uint32_t gain)
{
    int64_t used = (int64_t)r->list.lanes[0].all + gain;

    return greater(lesser(used, r->ramp != 0 ? r->ramp : used) / 2, RAMP_START);
}

void postbag__pace_adapt(
    struct receipts *r, uint32_t gain, int was_awaited, int64_t now_us)
{
    const struct question *q = &r->question;
    int64_t pause_ms = lesser(q->pause_ms, MAX_PAUSE_MS);
    int is_queue_long = q->waited_us + q->round_trip_us >= LONG_QUEUE_US;

    if (pause_ms > 0 &&
        (is_queue_long || (was_awaited && has_backlog(r, now_us)))) {
        int is_short = !is_queue_long && pause_ms < r->flow->bulk.trip_ms;

        /* A new start takes six round trips, which a short pause does not justify. */
        r->ramp = is_short ? half_pace(r, gain) : RAMP_START;
        /* A pause is never extended, or answers about alarms could starve bulk. */
        if (r->resume_us == 0)
            r->resume_us = now_us + pause_ms * 1000;
        return;
    }
    r->resume_us = 0;
    if (pause_ms < 0 || r->ramp == 0)
        r->ramp = pause_ms < 0 ? 0 : RAMP_IDLE;
    /* Half a window in one answer shows a backlog that began without a ramp.  That
     * backlog leaves RAMP_IDLE too, so that a reconnect does not slow it. */
    if (pause_ms == 0 &&
        (r->ramp != RAMP_IDLE || gain >= r->lanes[0].window / 2))
        r->ramp = lesser(r->ramp + gain, RAMP_IDLE - 1);
}

void postbag__pace_start(struct receipts *r)
{
    if (r->ramp == RAMP_IDLE)
        r->ramp = RAMP_START;
}

int postbag__is_standby_draining(const struct receipts *r, int64_t done)
{
    return SQL_FIND(r->ctx->db,
               "SELECT 1 FROM outbox_meta WHERE key = '" META_DRAIN "'"
               " AND value > ?1 AND value <= ?2",
               SQL_INT(done), SQL_INT(r->cursor->newest)) != 0;
}

/* Could waiting cost messages, or is a standby draining the backlog?  Messages are at
 * risk if the outbox is half full, if the disk is nearly full, or if another relay
 * may detach this destination. */
static int cannot_wait(const struct receipts *r)
{
    struct detach_options limits = {0};

    return postbag__is_filling_up(&r->ctx->room, HALF_FULL) ||
           postbag__detach_store_tighten(&r->ctx->dest, &limits) < 0 ||
           limits.after_s != 0 || limits.after_bytes != 0 ||
           postbag__is_standby_draining(
               r, lesser(r->cursor->lanes[0].acked,
                      r->list.count > 0 ? r->list.rows[0].seq - 1 : INT64_MAX));
}

void postbag__pace_step(struct receipts *r, int64_t now_us)
{
    struct meter *m = &r->ctx->shared->meter;
    int is_waiting = !postbag__pace_allows(r, 0, r->list.lanes[0].all) ||
                     (r->ramp != 0 && is_overdue(r, now_us));

    if (r->is_hurried || r->ctx->shared->is_run_once ||
        r->question.copies > MAX_UNANSWERED || (is_waiting && cannot_wait(r)))
        r->ramp = 0;
    r->is_hurried = 0;
    if (r->ramp == 0 || now_us >= r->resume_us)
        r->resume_us = 0;
    if (r->ramp != 0 && r->resume_us == 0 && !has_backlog(r, now_us))
        r->ramp = RAMP_IDLE;
    m->resume_s = (unsigned)greater(
        r->resume_us / 1000000, lesser(m->resume_s, now_us / 1000000));
}
