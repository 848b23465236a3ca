/* SPDX-License-Identifier: MIT */
#include "sender/retry/pass.h"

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

int postbag__pass_wait(struct passing *p, int lane, const struct entry *e)
{
    if (e->seq <= p->lanes[lane].alone_to)
        return 0;
    if (p->lanes[lane].since_us == 0)
        p->lanes[lane].since_us = sender_now_us(p->ctx);
    return 1;
}

/* ---- copying a group ---- */

/* Does an older row of the k-th row's key stay in the log? */
static int has_older(struct lane *l, uint32_t k)
{
    uint32_t key = postbag__lane_at(l, k)->key;

    while (key != 0 && k-- > 0) {
        const struct entry *e = postbag__lane_at(l, k);

        if (e->key == key && e->state != ENTRY_SETTLED &&
            e->batch != ENTRY_NEXT_BATCH)
            return 1;
    }
    return 0;
}

/* Returns 1 if the k-th row is copied, 0 if it stays, or an error. */
static int copy_row(struct passing *p, int lane, uint32_t k)
{
    struct sender_context *ctx = p->ctx;
    struct lane *l = &p->cursor->lanes[lane];
    const struct entry *e = postbag__lane_at(l, k);
    uint32_t most = p->held->limit.max_per_key;
    int is_refused = e->state == ENTRY_REFUSED;
    struct hold hold = {.state = "behind", .is_outdated = e->is_outdated};
    char error[HELD_ERROR_MAX + 1];
    int before = 0;
    int err;

    if (!is_refused &&
        (e->state != ENTRY_READY || e->coalesces || has_older(l, k)))
        return 0;
    if (e->key != 0)
        before = postbag__held_before(
            &ctx->dest, e->seq, most == UINT32_MAX ? 1 : most);
    if (before < 0)
        return before;
    if (!is_refused && before == 0)
        return 0;
    if ((uint32_t)before >= most && !e->was_refused)
        return 0;
    hold.deaths = postbag__marks_crashes(&p->cursor->marks, lane, e->seq);
    if (is_refused) {
        postbag__describe_refusal(error, (int)e->reason, "");
        hold.state = "retry";
        hold.attempts = e->was_refused;
        hold.due = &postbag__parked;
        hold.error = error;
    }
    err = postbag__held_hold(&ctx->dest, e->seq, &hold, sender_wall_ms(ctx));
    return err == POSTBAG_OK ? 1 : err;
}

/* Copies the waiting rows among the first `count`, and marks them with
 * ENTRY_NEXT_BATCH.  Returns how many, or an error. */
static int copy_group(struct passing *p, int lane, uint32_t count)
{
    struct sender_context *ctx = p->ctx;
    const struct held_stats *held = &p->held->stats;
    struct lane *l = &p->cursor->lanes[lane];
    int64_t bytes = 0;
    int rows = 0;
    int err = postbag__cursor_reserve(
        p->cursor, lane, postbag__lane_at(l, count - 1)->seq);

    if (err == POSTBAG_OK)
        err = postbag__lease_begin(ctx->lease, DB_NORMAL);
    if (err != POSTBAG_OK)
        return err;
    postbag__db_enlarge_cache(ctx->db, 1);
    for (uint32_t k = 0; k < count && err >= 0; k++) {
        struct entry *e = postbag__lane_at(l, k);

        if (bytes + (int64_t)rows * ROW_BYTES >= GROUP_BYTES ||
            !postbag__held_limit_allows(&p->held->limit, held->live + rows,
                held->live_bytes + bytes, lane == 0))
            break;
        err = copy_row(p, lane, k);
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
static int hold_group(struct passing *p, int lane, uint32_t count)
{
    struct lane *l = &p->cursor->lanes[lane];
    int rows = copy_group(p, lane, count);

    /* backwards, since the look-ahead moves when its first row is settled */
    for (uint32_t k = count; k-- > 0;) {
        struct entry *e = postbag__lane_at(l, k);

        if (e->batch != ENTRY_NEXT_BATCH)
            continue;
        e->batch = 0;
        if (rows > 0)
            postbag__cursor_settle(p->cursor, lane, e, OUTCOME_HELD);
    }
    if (rows < 0 && rows != POSTBAG_EBUSY) {
        p->lanes[lane].alone_to = l->scanned;
        postbag__lane_reconsider(l);
    }
    if (rows != 0)
        postbag__flow_note_more(p->flow);
    if (rows > 0)
        postbag__held_queue_try_refresh(p->held);
    if (rows < 0)
        postbag__held_queue_invalidate(p->held);
    return rows;
}

/* ---- the row beyond the look-ahead ---- */

/* Does an older row of its key wait?  1, 0 or an error. */
static int is_behind_its_key(struct passing *p, int lane, int64_t seq)
{
    int before = postbag__held_before(&p->ctx->dest, seq, 1);

    if (before != 0)
        return before;
    return SQL_FIND(p->ctx->db,
        "SELECT 1 FROM outbox n CROSS JOIN outbox o WHERE n.seq = ?1"
        " AND n.key NOTNULL AND o.seq > ?2 AND o.seq < ?1 AND o.seq <> ?3"
        " AND o.key = n.key AND o.priority = n.priority"
        " AND (o.dest IS NULL OR o.dest = ?4) ORDER BY o.seq DESC",
        SQL_INT(seq), SQL_INT(p->cursor->lanes[lane].acked),
        SQL_INT(p->lanes[lane].accepted), SQL_TEXT(p->ctx->dest.name));
}

/* Must the row that `s` is on wait?  1, 0 or an error. */
static int must_wait(struct passing *p, int lane, struct stmt *s)
{
    struct pass_lane *w = &p->lanes[lane];

    w->topic = postbag__outbox_hash(postbag__col_string(s, 1));
    if (postbag__probe_is_blocked(p->probe, w->topic))
        return 1;
    return postbag__col_is_null(s, 2)
               ? 0
               : is_behind_its_key(p, lane, postbag__col_i64(s, 0));
}

#define FOR_DEST \
    "SELECT seq, topic, key FROM outbox WHERE seq > ?2" \
    " AND (dest IS NULL OR dest = ?1)"

/* Continues the search for w->next. */
static int search(struct passing *p, int lane)
{
    const struct dest *d = &p->ctx->dest;
    struct pass_lane *w = &p->lanes[lane];
    int64_t scanned = p->cursor->lanes[lane].scanned;
    int waits = 1;
    struct stmt s;
    int found;

    if (w->next <= scanned || postbag__probe_is_blocked(p->probe, w->topic))
        w->next = 0;
    w->searched = greater(w->searched, greater(scanned, w->accepted));
    if (w->next != 0 || w->searched >= p->cursor->newest)
        return POSTBAG_OK;
    found =
        lane == 0
            ? SQL_SELECT(d->db, &s, FOR_DEST " AND priority = 0 ORDER BY seq",
                  SQL_TEXT(d->name), SQL_INT(w->searched))
            : SQL_SELECT(d->db, &s,
                  FOR_DEST " AND priority = ?3 AND priority > 0 ORDER BY seq",
                  SQL_TEXT(d->name), SQL_INT(w->searched), SQL_INT(lane));
    for (int i = 0; found == 1 && i < SEARCH_ROWS; i++) {
        waits = must_wait(p, lane, &s);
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
        w->searched = greater(w->searched, p->cursor->newest);
    else if (waits == 1 || p->flow->window.used == 0)
        postbag__flow_note_more(p->flow); /* to go on, or to probe the row */
    return POSTBAG_OK;
}

/* May waiting rows be copied for the sake of w->next? */
static int is_worth_passing(struct passing *p, const struct pass_lane *w)
{
    struct topics *topics = &p->probe->topics;
    const struct topic *known = postbag__topics_find(topics, w->topic);

    return p->held->limit.is_ample || !postbag__probe_is_refusing(p->probe) ||
           (topics->accepts && known != NULL && known->refusals == 0);
}

/* The row is not in the look-ahead, so its result only teaches the topics.  It
 * is sent again later, and only then with RETAIN.  Returns an attempt_result or
 * an error. */
static int send_ahead(struct passing *p, const struct turn *t, int64_t seq)
{
    struct sender_context *ctx = p->ctx;
    struct row row;
    int err = is_behind_its_key(p, t->lane, seq);

    if (err == 0)
        err = expiry_is_discarded(p->expiry, seq);
    if (err != 0)
        return err < 0 ? err : ATTEMPT_SKIPPED;
    err = postbag__fetch_unless_oversize(&ctx->dest, seq, &ctx->arena, &row);
    if (err != POSTBAG_OK ||
        postbag__expiry_left_ms(p->expiry, &row, t->now_us) == 0)
        return err;
    row.retain = 0;
    err = postbag__flow_admit(p->flow, t, postbag__row_bytes(&row), 0);
    if (err == ATTEMPT_PROCEED)
        err = postbag__cursor_sync(p->cursor, t->lane, seq);
    if (err == POSTBAG_OK)
        err = postbag__transmit_row(p->transmit, t, &row, 0, 0);
    return err;
}

void postbag__pass_note_puback(struct passing *p, const struct slot *slot)
{
    if (!slot->is_held && slot->seq > p->cursor->lanes[slot->lane].scanned)
        p->lanes[slot->lane].accepted = slot->seq;
}

int postbag__pass_probe(struct passing *p, int64_t now_us)
{
    for (int i = p->held->pauses->bulk_waits; i < POSTBAG__LANES; i++) {
        const struct turn t = {.lane = i, .now_us = now_us};
        struct pass_lane *w = &p->lanes[i];
        int64_t seq = w->next;
        int err;

        if (seq <= p->cursor->lanes[i].scanned || w->since_us == 0 ||
            p->flow->window.used != 0 || is_worth_passing(p, w) ||
            !postbag__probe_take(p->probe, i))
            continue;
        err = send_ahead(p, &t, seq);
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

/* How many rows at the head of the look-ahead a later one needs out of its way.
 * *passed_out: the number of such later ones. */
static uint32_t rows_in_the_way(
    const struct passing *p, struct lane *l, uint32_t *passed_out)
{
    int has_room =
        p->held->limit.is_ample || !postbag__probe_is_refusing(p->probe);
    uint32_t count = 0;

    for (uint32_t k = 0; k < l->count; k++) {
        const struct entry *e = postbag__lane_at(l, k);
        int is_settled = e->state == ENTRY_SETTLED;
        int must_leave = is_settled ? e->outcome == OUTCOME_HELD
                                    : e->awaits_drop && e->key != 0;

        must_leave |= e->state == ENTRY_REFUSED && e->was_refused;
        if ((is_settled && e->outcome == OUTCOME_DELIVERED) ||
            (must_leave && has_room)) {
            count = k + 1;
            ++*passed_out;
        }
    }
    return count;
}

static int read_fill(struct passing *p)
{
    struct postbag_pressure fill = {0};
    int err;

    if (p->refreshes == p->held->refreshes + p->cursor->saves)
        return POSTBAG_OK;
    p->refreshes = p->held->refreshes + p->cursor->saves;
    err = postbag__pressure_read(p->ctx->db, &fill);
    p->is_filling =
        greater(fill.rows_fill, fill.bytes_fill) >= FILLING_PER_MILLE;
    return err;
}

/* For a row beyond the look-ahead, or before a size limit refuses puts. */
static int must_all_leave(struct passing *p, int lane)
{
    const struct pass_lane *w = &p->lanes[lane];

    if (w->next > p->cursor->lanes[lane].scanned && is_worth_passing(p, w))
        return 1;
    return p->is_filling &&
           (p->held->limit.is_ample || p->probe->topics.accepts);
}

static int step_lane(struct passing *p, int lane, int64_t now_us, int force)
{
    struct lane *l = &p->cursor->lanes[lane];
    struct pass_lane *w = &p->lanes[lane];
    int64_t due_us = w->since_us + (int64_t)p->ctx->config->ack_delay_ms * 1000;
    int is_stuck = postbag__lane_is_full(l) && p->flow->window.used == 0;
    uint32_t passed = 0;
    uint32_t count = rows_in_the_way(p, l, &passed);
    int is_up = p->ctx->link->state == LINK_UP; /* else nothing can pass */
    int err = is_up ? read_fill(p) : POSTBAG_OK;

    if (err == POSTBAG_OK && count == 0 && is_up && postbag__lane_is_full(l))
        err = search(p, lane);
    if (err != POSTBAG_OK)
        return err;
    if (is_up && must_all_leave(p, lane))
        count = l->count;
    if (count == 0) {
        if (l->count == 0)
            w->since_us = 0;
        return POSTBAG_OK;
    }
    if (!force && !is_stuck && passed < HELD_GROUP && now_us < due_us) {
        p->due_us = lesser(p->due_us, due_us);
        return POSTBAG_OK;
    }
    err = hold_group(p, lane, count);
    if (err == POSTBAG_EBUSY)
        p->due_us = lesser(p->due_us, now_us + RETRY_US);
    else
        w->since_us = err > 0 ? now_us : 0;
    return err < 0 ? err : POSTBAG_OK;
}

int postbag__pass_step(struct passing *p, int64_t now_us, int force)
{
    int result = 0;

    p->due_us = INT64_MAX;
    if (p->held->limit.excess > 0 && postbag__probe_is_refusing(p->probe) &&
        p->probe->topics.accepts)
        result = postbag__held_queue_shed(p->held);
    if (result > 0 && p->ctx->link->state == LINK_UP) {
        p->due_us = now_us;
        return POSTBAG_OK;
    }
    for (int i = 0; i < POSTBAG__LANES && result >= 0; i++) {
        if (p->changes != p->probe->changes)
            p->lanes[i].searched = p->lanes[i].next = 0;
        if (p->lanes[i].since_us != 0)
            result = step_lane(p, i, now_us, force);
    }
    p->changes = p->probe->changes;
    return result < 0 ? result : POSTBAG_OK;
}
