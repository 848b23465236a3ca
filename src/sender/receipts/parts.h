/* SPDX-License-Identifier: MIT */
/* The functions that the files of this folder share.  receipts.h lists those files. */
#ifndef POSTBAG_SRC_SENDER_RECEIPTS_PARTS_H
#define POSTBAG_SRC_SENDER_RECEIPTS_PARTS_H

#include "base/lesser.h"
#include "mqtt/link.h"
#include "sender/receipts/receipts.h"

static inline int64_t interval_us(const struct receipts *r)
{
    return (int64_t)r->ctx->config->receipt_s * 1000000;
}

/* Has the open question waited longer than an answer normally takes?  The back end
 * is not late if the first copy is still on its way, or cannot be repeated. */
static inline int is_overdue(const struct receipts *r, int64_t now_us)
{
    const struct question *q = &r->question;

    if (q->copies != 1)
        return q->copies > 1;
    return now_us >= q->repeat_us && !q->is_in_flight &&
           postbag__link_may_send(r->ctx->link) && !r->pauses->may_be_paused;
}

static inline uint16_t weight_of(const struct receipts *r, uint32_t bytes)
{
    uint32_t weight = 1 + bytes / r->unit_bytes;

    return (uint16_t)lesser(weight, r->ctx->config->receipt_window);
}

/* Returns the window that a lane starts with.  With bundles, a backlog must earn the rest
 * of receipt_window by quick answers.  Otherwise each gateway of a returning fleet would
 * put all of it ahead of the others' alarms. */
static inline uint32_t first_window(const struct receipts *r)
{
    enum { WITH_BUNDLES = 500 };

    return (uint32_t)lesser(r->ctx->config->receipt_window,
        sender_uses_bundles(r->ctx) ? WITH_BUNDLES : UINT32_MAX);
}

static inline int has_unread(const struct receipts *r, int lane)
{
    return r->lanes[lane].read < r->lanes[lane].read_end;
}

static inline int may_adopt(const struct receipts *r)
{
    return r->is_on && !r->is_adopted && postbag__link_may_send(r->ctx->link);
}

/* Returns a number that rises with each put and each save of the cursor. */
static inline int64_t count_writes(const struct receipts *r)
{
    return r->cursor->newest + r->cursor->saves;
}

/* ---- pace.c ---- */

/* Reads whether the back end has paced the previous relay.  That counts only after a
 * crash or a power cut, since a gateway that shuts down to sleep cannot wait. */
int postbag__pace_load(struct receipts *r);
/* Stores whether the back end paces, in the caller's transaction.  It writes a
 * page only if that has changed. */
int postbag__pace_save(const struct receipts *r);
/* Applies an answer's `pause_ms`.  `gain` is the weight of the newly confirmed
 * bulk.  was_awaited is set if bulk could not be sent without this answer. */
void postbag__pace_adapt(
    struct receipts *r, uint32_t gain, int was_awaited, int64_t now_us);
/* Ends the pause and the ramp when their reason has gone. */
void postbag__pace_step(struct receipts *r, int64_t now_us);
/* Has a standby asked to drain a message after the seq `done`?  An error counts as a yes. */
int postbag__is_standby_draining(const struct receipts *r, int64_t done);

/* ---- room.c ---- */

/* Returns 1 if the lane has room for one more unconfirmed row.  `unsent` is the
 * weight (see weight_of) of a batch that is still being built.
 *
 * The lane must be below two limits:
 * - The option receipt_window is fixed.  All unconfirmed rows count towards it.
 * - r->lanes[lane].window shrinks when rows are lost.  Rows that are still missing
 *   after a resend (`resting`) do not count towards it.  If they did, a few rows
 *   that never reach the back end could stop the lane.
 * Beyond first_window, its bytes must also be below r->lane_bytes. */
int postbag__receipts_have_room(
    const struct receipts *r, int lane, uint32_t unsent);
/* Adapts the lane's limit on unconfirmed rows (`window`) after an answer.
 * `confirmed` and `lost` count places in that window; a large row takes
 * several.
 * - If rows were lost, the limit shrinks by `lost`, but at most by half.
 * - If no row was lost, the limit grows.  It passes first_window only with has_earned.
 * - If the lane has no backlog, the limit returns to first_window.  Earlier
 *   answers then say nothing about the present state of broker and back end. */
void postbag__receipts_adapt_window(struct receipts *r, int lane,
    uint32_t confirmed, uint32_t lost, int has_earned);

/* ---- load.c ---- */

int postbag__receipts_reserve_row(struct receipts *r);
/* Extends r->list with the unconfirmed log rows that an earlier relay delivered.
 * One call reads only some of these rows, because a relay of release 0.1.0 may have
 * left very many. */
int postbag__receipts_read_log(struct receipts *r);
int postbag__receipts_switch_off(struct receipts *r);
/* Stores this relay's receipt options in the database, in place of the old ones.
 * That can take several steps, and each call runs one.  A step may move unconfirmed
 * rows between tables, so r->list is reloaded afterwards. */
int postbag__receipts_adopt_options(struct receipts *r);

/* ---- answer.c ---- */

/* Applies the back end's answer to the rows that the question asked about.
 *
 * The answer may confirm a row that an earlier answer reported as missing.  That
 * shows that the back end is still catching up.  So later rows that are still
 * missing get more time before they count as lost. */
void postbag__receipts_apply_answer(struct receipts *r, int64_t now_us);

#endif
