/* SPDX-License-Identifier: MIT */
/*
 * Lets other messages pass those that wait in the log for a probe or for a held
 * row of their key.
 *
 * The cursor is a prefix, so a row can be passed only by copying it to the held
 * queue, where it takes over twice the space.  Waiting rows are copied, a
 * look-ahead per commit, only for one of these reasons:
 *
 *   - a later row of the look-ahead is delivered or held, or blocks its key
 *     until it can be dropped;
 *   - the look-ahead is full, and a row beyond it need not wait;
 *   - max_rows or max_bytes is half used.
 *
 * Unless the broker is known to accept the other message, the copies stop while
 * the queue is still small (held_limit.h).  That message is then sent out of
 * turn, as a probe, and again when the cursor gets there.  If the broker does
 * accept it, the queue may fill its share.  Beyond that, dead letters are
 * dropped, and then the oldest waiting messages, bulk first.
 */
#include "sender/retry/retry.h"

#include "base/lesser.h"
#include "outbox/gauge.h"
#include "outbox/outbox_store.h"
#include "outbox/oversize.h"

enum {
    GROUP_BYTES = 128 * 1024,
    ROW_BYTES = 256, /* beyond topic and payload */
    SEARCH_ROWS = 1024,
    FILLING_PER_MILLE = 500,
    RETRY_US = 200 * 1000
};

int postbag__retry_load(struct retry *r)
{
    r->passing = (struct passing){.due_us = INT64_MAX};
    return postbag__probe_load(r);
}

int postbag__pass_wait(struct retry *r, int lane, const struct entry *e)
{
    if (e->seq <= r->passing.lanes[lane].alone_to)
        return 0;
    if (r->passing.lanes[lane].since_us == 0)
        r->passing.lanes[lane].since_us = sender_now_us(r->ctx);
    return 1;
}

/* ---- copying a group ---- */

/* Returns 1 if the k-th row is copied, 0 if it stays, or an error. */
static int copy_row(struct retry *r, int lane, uint32_t k)
{
    struct lane *l = &r->cursor->lanes[lane];
    const struct entry *e = postbag__lane_at(l, k);
    uint32_t most = r->held->limit.max_per_key;
    char error[HELD_ERROR_MAX + 1];
    int is_refused = e->state == ENTRY_REFUSED;
    int before = 0;
    int err;

    if (!is_refused && (e->state != ENTRY_READY || e->coalesces ||
                           e->key == 0 || postbag__lane_has_older(l, k)))
        return 0;
    if (e->key != 0)
        before = postbag__held_before(
            &r->ctx->dest, e->seq, most == UINT32_MAX ? 1 : most);
    if (before < 0 || (!is_refused && before == 0))
        return before;
    if ((uint32_t)before >= most && !e->was_refused)
        return 0;
    if (is_refused)
        postbag__describe_refusal(error, (int)e->reason, "");
    err = postbag__held_queue_copy(r->held, lane, e,
        is_refused ? HOLD_PARKED : HOLD_BEHIND, is_refused ? error : NULL);
    return err == POSTBAG_OK ? 1 : err;
}

/* Copies the waiting rows among the first `count`, and marks them with
 * ENTRY_NEXT_BATCH.  Returns how many, or an error. */
static int copy_group(struct retry *r, int lane, uint32_t count)
{
    struct sender_context *ctx = r->ctx;
    const struct held_stats *held = &r->held->stats;
    struct lane *l = &r->cursor->lanes[lane];
    int64_t bytes = 0;
    int rows = 0;
    int err = postbag__cursor_reserve(
        r->cursor, lane, postbag__lane_at(l, count - 1)->seq);

    if (err == POSTBAG_OK)
        err = postbag__lease_begin(ctx->lease, DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    postbag__db_enlarge_cache(ctx->db, 1);
    for (uint32_t k = 0; k < count && err >= 0; k++) {
        struct entry *e = postbag__lane_at(l, k);

        if (bytes + (int64_t)rows * ROW_BYTES >= GROUP_BYTES ||
            !postbag__held_limit_allows(&r->held->limit, held->live + rows,
                held->live_bytes + bytes, lane == 0))
            break;
        err = copy_row(r, lane, k);
        if (err == 1) {
            e->batch = ENTRY_NEXT_BATCH;
            bytes += e->bytes;
            rows++;
        }
    }
    if (err >= 0)
        err = postbag__db_check_room(ctx->db, ctx->port, 0);
    err = postbag__lease_end(ctx->lease, err);
    postbag__db_enlarge_cache(ctx->db, 0);
    return err == POSTBAG_OK ? rows : err;
}

/* If the group cannot be stored, as on a full disk or with a damaged row, its
 * rows are held one by one. */
static int hold_group(struct retry *r, int lane, uint32_t count)
{
    struct lane *l = &r->cursor->lanes[lane];
    int rows = copy_group(r, lane, count);

    /* backwards, since the look-ahead moves when its first row is settled */
    for (uint32_t k = count; k-- > 0;) {
        struct entry *e = postbag__lane_at(l, k);

        if (e->batch != ENTRY_NEXT_BATCH)
            continue;
        e->batch = 0;
        if (rows > 0)
            postbag__cursor_settle(r->cursor, lane, e, OUTCOME_HELD);
    }
    if (rows < 0 && rows != POSTBAG_EBUSY) {
        r->passing.lanes[lane].alone_to = l->scanned;
        postbag__lane_reconsider(l);
    }
    if (rows != 0) {
        postbag__flow_note_more(r->flow);
        postbag__held_queue_try_refresh(r->held);
    }
    return rows;
}

/* ---- the row beyond the look-ahead ---- */

/* Does an older row of its key wait?  1, 0 or an error. */
static int is_behind_its_key(struct retry *r, int lane, int64_t seq)
{
    int before = postbag__held_before(&r->ctx->dest, seq, 1);

    if (before != 0)
        return before;
    return SQL_FIND(r->ctx->db,
        "SELECT 1 FROM outbox n CROSS JOIN outbox o WHERE n.seq = ?1"
        " AND n.key NOTNULL AND o.seq > ?2 AND o.seq < ?1 AND o.seq <> ?3"
        " AND o.key = n.key AND o.priority = n.priority"
        " AND (o.dest IS NULL OR o.dest = ?4) ORDER BY o.seq DESC",
        SQL_INT(seq), SQL_INT(r->cursor->lanes[lane].acked),
        SQL_INT(r->passing.lanes[lane].accepted), SQL_TEXT(r->ctx->dest.name));
}

/* Must the row that `s` is on wait?  1, 0 or an error. */
static int must_wait(struct retry *r, int lane, struct stmt *s)
{
    struct pass_lane *w = &r->passing.lanes[lane];

    w->topic = postbag__outbox_hash(postbag__col_string(s, 1));
    if (postbag__probe_is_blocked(r, w->topic))
        return 1;
    return postbag__col_is_null(s, 2)
               ? 0
               : is_behind_its_key(r, lane, postbag__col_i64(s, 0));
}

#define FOR_DEST \
    "SELECT seq, topic, key FROM outbox WHERE seq > ?2" \
    " AND (dest IS NULL OR dest = ?1)"

/* Continues the search for w->next. */
static int search(struct retry *r, int lane)
{
    const struct dest *d = &r->ctx->dest;
    struct pass_lane *w = &r->passing.lanes[lane];
    int64_t scanned = r->cursor->lanes[lane].scanned;
    int waits = 1;
    struct stmt s;
    int found;

    if (w->next <= scanned || postbag__probe_is_blocked(r, w->topic))
        w->next = 0;
    w->searched = greater(w->searched, greater(scanned, w->accepted));
    if (w->next != 0 || w->searched >= r->cursor->newest)
        return POSTBAG_OK;
    found =
        lane == 0
            ? SQL_SELECT(d->db, &s, FOR_DEST " AND priority = 0 ORDER BY seq",
                  SQL_TEXT(d->name), SQL_INT(w->searched))
            : SQL_SELECT(d->db, &s,
                  FOR_DEST " AND priority = ?3 AND priority > 0 ORDER BY seq",
                  SQL_TEXT(d->name), SQL_INT(w->searched), SQL_INT(lane));
    for (int i = 0; found == 1 && i < SEARCH_ROWS; i++) {
        waits = must_wait(r, lane, &s);
        if (waits != 1)
            break;
        w->searched = postbag__col_i64(&s, 0);
        found = postbag__row(&s);
    }
    if (waits == 0)
        w->next = postbag__col_i64(&s, 0);
    postbag__finish(&s);
    if (found < 0 || waits < 0)
        return found < 0 ? found : waits;
    if (found == 0)
        w->searched = greater(w->searched, r->cursor->newest);
    else if (waits == 1 || r->flow->window.used == 0)
        postbag__flow_note_more(r->flow); /* to go on, or to probe the row */
    return POSTBAG_OK;
}

/* May waiting rows be copied even if no other message is sure to benefit? */
static int may_copy(const struct retry *r)
{
    return r->held->limit.is_ample || !postbag__probe_is_refusing(r);
}

/* May they be copied for the sake of w->next? */
static int is_worth_passing(struct retry *r, const struct pass_lane *w)
{
    return may_copy(r) || postbag__probe_is_accepted(r, w->topic);
}

/* The row is not in the look-ahead, so its result only updates the table of
 * topics (probe.c).  It is sent again later, and only then with RETAIN.  Returns
 * an attempt_result or an error. */
static int send_ahead(struct retry *r, const struct turn *t, int64_t seq)
{
    struct sender_context *ctx = r->ctx;
    struct row row;
    int err = is_behind_its_key(r, t->lane, seq);

    if (err == 0)
        err = expiry_is_discarded(r->expiry, seq);
    if (err != 0)
        return err < 0 ? err : ATTEMPT_SKIPPED;
    err = postbag__fetch_unless_oversize(&ctx->dest, seq, &ctx->arena, &row);
    if (err != POSTBAG_OK ||
        postbag__expiry_left_ms(r->expiry, &row, t->now_us) == 0)
        return err;
    row.retain = 0;
    err = postbag__flow_admit(r->flow, t, postbag__row_bytes(&row), 0);
    if (err == ATTEMPT_PROCEED)
        err = postbag__cursor_sync(r->cursor, t->lane, seq);
    if (err == POSTBAG_OK)
        err = postbag__transmit_row(r->transmit, t, &row, 0, 0);
    return err;
}

void postbag__pass_note_puback(struct retry *r, const struct slot *slot)
{
    if (!slot->is_held && slot->seq > r->cursor->lanes[slot->lane].scanned)
        r->passing.lanes[slot->lane].accepted = slot->seq;
}

int postbag__retry_end_sends(struct retry *r, int64_t now_us)
{
    for (int i = r->held->pauses->bulk_waits; i < POSTBAG__LANES; i++) {
        const struct turn t = {.lane = i, .now_us = now_us};
        struct pass_lane *w = &r->passing.lanes[i];
        int64_t seq = w->next;
        int err;

        if (seq <= r->cursor->lanes[i].scanned || w->since_us == 0 ||
            r->flow->window.used != 0 || is_worth_passing(r, w) ||
            !postbag__probe_take(r, i))
            continue;
        err = send_ahead(r, &t, seq);
        if (err == ATTEMPT_END_LANE || err == ATTEMPT_END_STEP)
            continue;
        w->searched = seq; /* whatever becomes of it, the search goes on */
        w->next = 0;
        if (err == POSTBAG_EFENCED || err == POSTBAG_EIO)
            return err;
    }
    return POSTBAG_OK;
}

/* ---- when to copy ---- */

/* Returns how many rows at the head of the look-ahead must be moved for the sake
 * of a later row.  *passed_out counts those later rows. */
static uint32_t rows_in_the_way(
    const struct retry *r, struct lane *l, uint32_t *passed_out)
{
    uint32_t count = 0;

    for (uint32_t k = 0; k < l->count; k++) {
        const struct entry *e = postbag__lane_at(l, k);
        int is_settled = e->state == ENTRY_SETTLED;
        int must_leave = is_settled ? e->outcome == OUTCOME_HELD
                                    : e->awaits_drop && e->key != 0;

        must_leave |= e->state == ENTRY_REFUSED && e->was_refused;
        if ((is_settled && e->outcome == OUTCOME_DELIVERED) ||
            (must_leave && may_copy(r))) {
            count = k + 1;
            ++*passed_out;
        }
    }
    return count;
}

static int read_fill(struct retry *r)
{
    struct postbag_pressure fill = {0};
    int err;

    if (r->passing.refreshes == r->held->refreshes + r->cursor->saves)
        return POSTBAG_OK;
    r->passing.refreshes = r->held->refreshes + r->cursor->saves;
    err = postbag__pressure_read(r->ctx->db, &fill);
    r->passing.is_filling =
        greater(fill.rows_fill, fill.bytes_fill) >= FILLING_PER_MILLE;
    return err;
}

/* Must all waiting rows be copied?  That is so if a row beyond the look-ahead
 * should pass them, or before a size limit refuses puts. */
static int must_all_leave(struct retry *r, int lane)
{
    const struct pass_lane *w = &r->passing.lanes[lane];

    if (w->next > r->cursor->lanes[lane].scanned && is_worth_passing(r, w))
        return 1;
    return r->passing.is_filling &&
           (r->held->limit.is_ample || r->probe.accepts);
}

static int step_lane(struct retry *r, int lane, int64_t now_us, int force)
{
    struct lane *l = &r->cursor->lanes[lane];
    struct pass_lane *w = &r->passing.lanes[lane];
    int64_t due_us = w->since_us + (int64_t)r->ctx->config->ack_delay_ms * 1000;
    int is_stuck = postbag__lane_is_full(l) && r->flow->window.used == 0;
    uint32_t passed = 0;
    uint32_t count = rows_in_the_way(r, l, &passed);
    int is_up = r->ctx->link->state == LINK_UP; /* else nothing can pass */
    int err = is_up ? read_fill(r) : POSTBAG_OK;

    if (err == POSTBAG_OK && count == 0 && is_up && postbag__lane_is_full(l))
        err = search(r, lane);
    if (err != POSTBAG_OK)
        return err;
    if (is_up && must_all_leave(r, lane))
        count = l->count;
    if (count == 0) {
        if (l->count == 0)
            w->since_us = 0;
        return POSTBAG_OK;
    }
    if (!force && !is_stuck && passed < HELD_GROUP && now_us < due_us) {
        r->passing.due_us = lesser(r->passing.due_us, due_us);
        return POSTBAG_OK;
    }
    err = hold_group(r, lane, count);
    if (err == POSTBAG_EBUSY)
        r->passing.due_us = lesser(r->passing.due_us, now_us + RETRY_US);
    else
        w->since_us = err > 0 ? now_us : 0;
    return err < 0 ? err : POSTBAG_OK;
}

int postbag__retry_save(struct retry *r, int64_t now_us, int force)
{
    int result = 0;

    r->passing.due_us = INT64_MAX;
    postbag__held_queue_set_drops_excess(
        r->held, postbag__probe_is_refusing(r));
    if (r->held->limit.excess > 0 && postbag__probe_is_refusing(r) &&
        r->probe.accepts)
        result = postbag__held_queue_shed(r->held);
    if (result > 0 && r->ctx->link->state == LINK_UP) {
        r->passing.due_us = now_us;
        return POSTBAG_OK;
    }
    for (int i = 0; i < POSTBAG__LANES && result >= 0; i++) {
        if (r->passing.changes != r->probe.changes)
            r->passing.lanes[i].searched = r->passing.lanes[i].next = 0;
        if (r->passing.lanes[i].since_us != 0)
            result = step_lane(r, i, now_us, force);
    }
    r->passing.changes = r->probe.changes;
    return result < 0 ? result : POSTBAG_OK;
}
