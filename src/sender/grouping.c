/* SPDX-License-Identifier: MIT */
#include "sender/grouping.h"

#include <string.h>

#include "base/lesser.h"

enum {
    GROUP_BYTES = 128 * 1024,
    ROW_BYTES = 256, /* beyond topic and payload */
    LINGER_US = 20 * 1000 * 1000
};

/* ---- joining a group ---- */

/* Limits are checked row by row, and so is a suspect. */
static int join(struct grouping *g, int lane, const struct entry *e)
{
    if (!postbag__held_queue_is_roomy(g->held) || e->coalesces ||
        e->bytes > GROUP_BYTES / 4 || e->seq <= g->lanes[lane].alone_to ||
        postbag__poison_isolates(g->poison))
        return 0;
    if (g->lanes[lane].since_us == 0)
        g->lanes[lane].since_us = sender_now_us(g->ctx);
    return 1;
}

int postbag__grouping_park(
    struct grouping *g, int lane, struct entry *e, int reason)
{
    if (!join(g, lane, e))
        return 0;
    e->state = ENTRY_REFUSED;
    e->reason = (uint32_t)reason;
    return 1;
}

int postbag__grouping_follow(
    struct grouping *g, int lane, const struct entry *e)
{
    return g->held->stats.live > HELD_MANY && join(g, lane, e);
}

int postbag__grouping_deliver(struct grouping *g, int64_t seq)
{
    int count = g->held->delivered_count;

    if (g->held->stats.live <= HELD_MANY || postbag__poison_isolates(g->poison))
        return 0;
    if (count >= lesser(HELD_GROUP, g->ctx->config->ack_batch) &&
        postbag__held_queue_remove_delivered(g->held) != POSTBAG_OK)
        return 0;
    if (g->held->delivered_count == 0)
        g->delivered_us = sender_now_us(g->ctx);
    postbag__held_queue_note_delivered(g->held, seq);
    return 1;
}

/* ---- holding a group ---- */

/* Does an older row of the k-th row's key stay in the log? */
static int has_older(struct lane *l, uint32_t k)
{
    uint32_t key = postbag__lane_at(l, k)->key;

    while (k-- > 0) {
        const struct entry *e = postbag__lane_at(l, k);

        if (e->key == key && e->state != ENTRY_SETTLED &&
            e->batch != ENTRY_NEXT_BATCH)
            return 1;
    }
    return 0;
}

/* Returns 1 if the k-th row is copied, 0 if it stays, or an error. */
static int copy_row(struct grouping *g, int lane, uint32_t k)
{
    struct sender_context *ctx = g->ctx;
    struct lane *l = &g->cursor->lanes[lane];
    const struct entry *e = postbag__lane_at(l, k);
    struct hold hold = {.state = "behind",
        .deaths = postbag__trial_deaths(&g->poison->crashes, lane, e->seq)};
    char error[HELD_ERROR_MAX + 1];
    int err = 0;

    if (e->state == ENTRY_REFUSED) {
        postbag__describe_refusal(error, (int)e->reason, "");
        hold = (struct hold){"retry", 1, &postbag__parked, error, 0, 0};
        err = 1;
    } else if (e->state == ENTRY_READY && e->key != 0 && !e->coalesces &&
               !has_older(l, k)) {
        err = postbag__held_before(&ctx->dest, e->seq, 1);
    }
    if (err != 1)
        return err;
    hold.is_outdated = e->is_outdated;
    err = postbag__held_hold(&ctx->dest, e->seq, &hold, sender_wall_ms(ctx));
    return err == POSTBAG_OK ? 1 : err;
}

/* Copies the refused rows and their keys' followers, and marks them with
 * ENTRY_NEXT_BATCH.  Returns 1 if the group is full, 0, or an error. */
static int copy_group(struct grouping *g, int lane)
{
    struct sender_context *ctx = g->ctx;
    struct lane *l = &g->cursor->lanes[lane];
    int64_t bytes = 0;
    int err = postbag__cursor_reserve(
        g->cursor, lane, postbag__lane_at(l, l->count - 1)->seq);

    if (err == POSTBAG_OK)
        err = postbag__lease_begin(ctx->lease, DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    postbag__db_enlarge_cache(ctx->db, 1);
    for (uint32_t k = 0; k < l->count && err >= 0 && bytes < GROUP_BYTES; k++) {
        err = copy_row(g, lane, k);
        if (err == 1) {
            postbag__lane_at(l, k)->batch = ENTRY_NEXT_BATCH;
            bytes += postbag__lane_at(l, k)->bytes + ROW_BYTES;
        }
    }
    if (err >= 0)
        err = postbag__db_check_room(ctx->db, ctx->port, 0);
    err = postbag__lease_end(ctx->lease, err);
    postbag__db_enlarge_cache(ctx->db, 0);
    return err == POSTBAG_OK ? bytes >= GROUP_BYTES : err;
}

/* If the group cannot be stored, as on a full disk or with a damaged row, its
 * rows are sent again and then held one by one. */
static int hold_group(struct grouping *g, int lane)
{
    struct lane *l = &g->cursor->lanes[lane];
    int result = l->count == 0 ? 0 : copy_group(g, lane);
    int gives_up = result < 0 && result != POSTBAG_EBUSY;

    if (gives_up)
        g->lanes[lane].alone_to = l->scanned;
    if (gives_up || result == 0)
        g->lanes[lane].since_us = 0;
    /* backwards, since the look-ahead moves when its first row is settled */
    for (uint32_t k = l->count; k-- > 0;) {
        struct entry *e = postbag__lane_at(l, k);
        int is_copied = e->batch == ENTRY_NEXT_BATCH;

        if (is_copied)
            e->batch = 0;
        if (is_copied && result >= 0)
            postbag__cursor_settle(g->cursor, lane, e, OUTCOME_HELD);
        else if (gives_up && e->state == ENTRY_REFUSED)
            postbag__entry_reset(e);
    }
    postbag__flow_note_more(g->flow);
    if (result < 0) {
        postbag__held_queue_invalidate(g->held);
        return result;
    }
    postbag__held_queue_try_refresh(g->held);
    return POSTBAG_OK;
}

/* ---- when ---- */

static int64_t after_ack_delay(const struct grouping *g, int64_t since_us)
{
    return since_us + (int64_t)g->ctx->config->ack_delay_ms * 1000;
}

/* Waiting rows keep the cursor from passing settled ones, and a full look-ahead
 * from reaching new ones.  If neither matters, they linger for company. */
static int64_t hold_deadline(const struct grouping *g, int lane)
{
    struct lane *l = &g->cursor->lanes[lane];
    int64_t since_us = g->lanes[lane].since_us;
    uint32_t refused = 0;
    uint32_t settled = 0;

    for (uint32_t k = 0; k < l->count; k++) {
        refused += postbag__lane_at(l, k)->state == ENTRY_REFUSED;
        settled += postbag__lane_at(l, k)->state == ENTRY_SETTLED;
    }
    if (refused >= HELD_GROUP ||
        (postbag__lane_is_full(l) && g->flow->window.used == 0))
        return since_us;
    return settled > 0 || postbag__lane_is_full(l)
               ? after_ack_delay(g, since_us)
               : since_us + LINGER_US;
}

/* With nothing in flight, the next rows of their keys may be waiting. */
static int64_t remove_deadline(const struct grouping *g)
{
    if (g->held->delivered_count == 0)
        return INT64_MAX;
    return g->flow->window.used == 0 ? g->delivered_us
                                     : after_ack_delay(g, g->delivered_us);
}

int64_t postbag__grouping_deadline(const struct grouping *g)
{
    int64_t at = remove_deadline(g);

    for (int i = 0; i < POSTBAG__LANES; i++)
        if (g->lanes[i].since_us != 0)
            at = lesser(at, hold_deadline(g, i));
    return at;
}

int postbag__grouping_commit(struct grouping *g, int64_t now_us, int force)
{
    int64_t until_us = force ? INT64_MAX - 1 : now_us;
    int err = POSTBAG_OK;

    if (remove_deadline(g) <= until_us) {
        err = postbag__held_queue_remove_delivered(g->held);
        postbag__flow_note_more(g->flow);
    }
    for (int i = 0; i < POSTBAG__LANES && err == POSTBAG_OK; i++)
        if (g->lanes[i].since_us != 0 && hold_deadline(g, i) <= until_us)
            err = hold_group(g, i);
    return err;
}

void postbag__grouping_abandon(struct grouping *g)
{
    memset(g->lanes, 0, sizeof(g->lanes));
    postbag__held_queue_forget_delivered(g->held);
}
