/* SPDX-License-Identifier: MIT */
#include "sender/retry/probe.h"

#include "base/lesser.h"
#include "outbox/held_state.h"
#include "outbox/outbox_store.h"

enum {
    UNSPECIFIED_ERROR = 0x80,
    DAY_MS = 86400000,
    ROUND_PROBES = 12,   /* bounds the traffic if there are many topics */
    ROUND_SKIPS = 16384, /* bounds the reads */
    STEP_SKIPS = 1024,
    HANG_UP_ROUND = 7, /* its backoff is 13 to 128 s by default */
    IDLE_ROUNDS = 16,
    POLL_US = 200 * 1000
};

static int64_t now_ms(const struct probe *p)
{
    return sender_now_us(p->ctx) / 1000;
}

/* How many refused rows wait for a retry, or have died within a day?  Returns
 * more than FIRST_REFUSALS if one is parked, or an error. */
static int count_refused(const struct probe *p)
{
    const struct dest *d = &p->ctx->dest;
    int64_t count = 0;
    int err;

    for (int i = 0; i < POSTBAG__LANES; i++) {
        err = SQL_FIND(
            d->db, "SELECT 1" HELD_PARKED_ROWS, SQL_TEXT(d->name), SQL_INT(i));
        if (err != 0)
            return err < 0 ? err : FIRST_REFUSALS + 1;
    }
    err = SQL_GET(d->db,
        "SELECT min(count(*), ?2) FROM (SELECT error FROM (SELECT error"
        " FROM outbox_held WHERE dest = ?1 AND state = 'retry' LIMIT ?2)"
        " UNION ALL SELECT error FROM (SELECT error, dead_ms FROM outbox_held"
        " WHERE dest = ?1 AND state = 'dead' ORDER BY seq DESC LIMIT ?2)"
        " WHERE dead_ms >= ?3) WHERE " HELD_WAS_REFUSED_THOUGH_VALID,
        SQL_TEXT(d->name), SQL_INT(FIRST_REFUSALS + 1),
        SQL_INT(sender_wall_ms(p->ctx) - DAY_MS), SQL_TO(&count));
    return err == POSTBAG_OK ? (int)count : err;
}

int postbag__probe_load(struct probe *p)
{
    const struct held_stats *held = &p->held->stats;
    int count = held->live + held->dead == 0 ? 0 : count_refused(p);

    if (count < 0)
        return count;
    p->topics = (struct topics){.refusals = (uint32_t)count};
    p->end_ms = now_ms(p) + DAY_MS;
    p->reason = UNSPECIFIED_ERROR;
    for (int i = 0; i < POSTBAG__LANES; i++)
        p->rounds[i] = (struct probe_round){
            .due_ms = count > FIRST_REFUSALS ? 0 : INT64_MAX};
    return POSTBAG_OK;
}

/* At a limit that the user has set, parked rows would keep all others in the log
 * for ever.  They use their attempts instead. */
static int may_park(const struct probe *p)
{
    const struct held_limit *limit = &p->held->limit;

    return !limit->is_fixed ||
           (!limit->is_reached && limit->max_rows > FIRST_REFUSALS);
}

static void schedule(struct probe *p, struct probe_round *r)
{
    r->due_ms =
        postbag__held_queue_backoff(p->held, (int)lesser(r->number + 1, 32)).ms;
}

void postbag__probe_note_waiting(struct probe *p, int lane)
{
    if (p->rounds[lane].due_ms == INT64_MAX)
        schedule(p, &p->rounds[lane]);
}

/* ---- results ---- */

static void forget_if_over(struct probe *p)
{
    if (p->held->stats.live == 0 && now_ms(p) >= p->end_ms)
        p->topics = (struct topics){0};
}

static void log_blocked(const struct probe *p, uint32_t blocked_before)
{
    if (blocked_before == 0 && p->topics.blocked != 0)
        postbag__log(p->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "the broker keeps refusing a topic: its messages wait until it"
            " accepts them");
}

int postbag__probe_is_denial(const struct probe *p, int reason)
{
    return reason == REASON_NOT_AUTHORIZED && p->ctx->config->max_attempts == 0;
}

int postbag__probe_note_refusal(
    struct probe *p, const struct slot *slot, int reason, int is_new)
{
    enum refusal refusal = REFUSAL_UNCLEAR;
    uint32_t blocked;
    int waits;

    if (!may_park(p))
        refusal = REFUSAL_OF_MESSAGE;
    else if (postbag__probe_is_denial(p, reason))
        refusal = REFUSAL_OF_TOPIC;
    forget_if_over(p);
    blocked = p->topics.blocked;
    waits = postbag__topics_note_refusal(
        &p->topics, slot->topic, slot->seq, refusal, is_new);
    p->end_ms = now_ms(p) + DAY_MS;
    p->reason = reason;
    /* a single message that uses its attempts dies by itself */
    p->is_refusing = waits || p->topics.refusals > 1;
    if (waits)
        postbag__probe_note_waiting(p, slot->lane);
    log_blocked(p, blocked);
    return waits;
}

void postbag__probe_note_hang_up(struct probe *p, const struct slot *slot)
{
    uint32_t blocked = p->topics.blocked;

    postbag__topics_block(&p->topics, slot->topic);
    log_blocked(p, blocked);
    postbag__probe_note_waiting(p, slot->lane);
    p->has_hung_up = 1;
}

/* Each probe costs a connection.  The first follows soon if it disturbs no
 * backlog, since the broker may have hung up over an expired token. */
void postbag__probe_link_up(struct probe *p)
{
    for (int i = 0; p->has_hung_up && i < POSTBAG__LANES; i++) {
        struct probe_round *r = &p->rounds[i];

        if (r->number != 0 || postbag__cursor_has_backlog(p->cursor))
            r->number = (uint32_t)greater(r->number, HANG_UP_ROUND);
        r->probes = 2 * ROUND_PROBES;
        if (r->due_ms != INT64_MAX)
            schedule(p, r);
    }
    p->has_hung_up = 0;
}

void postbag__probe_sweep(struct probe *p)
{
    p->end_ms = 0;
    p->is_refusing = 0;
    for (int i = 0; i < POSTBAG__LANES; i++) {
        if (p->rounds[i].due_ms == INT64_MAX)
            continue;
        p->rounds[i] = (struct probe_round){.is_walking = 1, .is_sweep = 1};
        postbag__lane_reconsider(&p->cursor->lanes[i]);
    }
}

void postbag__probe_note_puback(struct probe *p, const struct slot *slot)
{
    if (p->topics.refusals == 0 && p->topics.count == 0)
        return;
    if (postbag__topics_note_accepted(&p->topics, slot->topic, slot->seq)) {
        postbag__log(p->ctx->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "the broker accepts a refused topic again");
        postbag__probe_sweep(p);
        p->changes++;
    }
    if (slot->is_held)
        p->is_refusing = 0;
    forget_if_over(p);
}

/* ---- which rows may be sent ---- */

int postbag__probe_is_refusing(const struct probe *p)
{
    for (int i = 0; i < POSTBAG__LANES; i++)
        if (p->rounds[i].is_sweep && p->rounds[i].is_walking)
            return 0;
    return p->is_refusing || p->topics.blocked != 0;
}

int postbag__probe_is_blocked(struct probe *p, uint32_t topic)
{
    const struct topic *known =
        p->topics.blocked == 0 ? NULL : postbag__topics_find(&p->topics, topic);

    return known != NULL && known->is_blocked && may_park(p);
}

int postbag__probe_is_waiting(struct probe *p, const struct slot *slot)
{
    const struct topic *known = postbag__topics_find(&p->topics, slot->topic);

    return known != NULL && may_park(p) &&
           (known->is_blocked ||
               (postbag__probe_is_denial(p, REASON_NOT_AUTHORIZED) &&
                   slot->seq > known->accepted));
}

/* An unknown topic costs one of the round's probes where trying all would be
 * dear: among the parked rows, and when refused rows would fill the disk. */
static enum admission judge(
    struct probe *p, int lane, uint32_t topic, int is_parked)
{
    const struct probe_round *r = &p->rounds[lane];
    const struct topic *known = postbag__topics_find(&p->topics, topic);
    int is_dear = is_parked ? !r->is_sweep
                            : p->topics.blocked != 0 && !p->topics.accepts &&
                                  !p->held->limit.is_ample;

    if (!may_park(p) || (known != NULL ? !known->is_blocked : !is_dear))
        return MAY_SEND;
    if ((r->is_sweep && r->is_walking) || r->probes >= ROUND_PROBES ||
        (known != NULL && (known->probed >> lane & 1) != 0))
        return MUST_WAIT;
    return MAY_PROBE;
}

enum admission postbag__probe_admit(
    struct probe *p, int lane, int64_t seq, uint32_t topic)
{
    struct probe_round *r = &p->rounds[lane];
    enum admission admission = judge(p, lane, topic, seq == r->offered);
    struct topic *known;

    if (admission == MAY_SEND)
        return MAY_SEND;
    postbag__probe_note_waiting(p, lane);
    if (admission == MUST_WAIT || seq <= r->from)
        return MUST_WAIT;
    known = postbag__topics_find(&p->topics, topic);
    if (known != NULL)
        known->probed |= (uint8_t)(1u << lane);
    r->probes++;
    return MAY_PROBE;
}

int postbag__probe_take(struct probe *p, int lane)
{
    postbag__probe_note_waiting(p, lane);
    return p->rounds[lane].probes++ < 2 * ROUND_PROBES;
}

/* ---- rounds ---- */

/* Two rounds in three start at a random row.  The first ones may be bad in
 * themselves, and a round does not reach the end of a long backlog. */
static int begin_round(struct probe *p, int lane)
{
    const struct postbag_port *port = p->ctx->port;
    struct probe_round *r = &p->rounds[lane];
    struct lane *l = &p->cursor->lanes[lane];
    uint32_t bits = 0;
    int64_t first = 0;
    int64_t last = 0;
    int err = SQL_GET(p->ctx->db,
        "SELECT (SELECT min(seq)" HELD_PARKED_ROWS "),"
        " (SELECT max(seq)" HELD_PARKED_ROWS ")",
        SQL_TEXT(p->ctx->dest.name), SQL_INT(lane), SQL_TO(&first),
        SQL_TO(&last));

    if (err != POSTBAG_OK)
        return err;
    if (last == 0 && l->count == 0) {
        *r = (struct probe_round){.due_ms = INT64_MAX};
        return POSTBAG_OK;
    }
    *r = (struct probe_round){.number = r->number + 1, .is_walking = last != 0};
    if (last == 0)
        first = l->acked + 1;
    if (r->number % 3 != 1 && may_park(p))
        (void)port->random(port->ctx, &bits, sizeof(bits));
    last = greater(last, l->count == 0 ? 0 : l->scanned);
    r->after = r->from = first - 1 + bits % greater(last - first + 1, 1);
    schedule(p, r);
    for (uint32_t i = 0; i < p->topics.count; i++)
        p->topics.all[i].probed &= (uint8_t) ~(1u << lane);
    /* a topic whose messages lie beyond the look-ahead gets no probe */
    if (r->number % IDLE_ROUNDS == 0) {
        postbag__topics_forget_idle(&p->topics);
        p->changes++;
    }
    postbag__lane_reconsider(l);
    return POSTBAG_OK;
}

int postbag__probe_begin(struct probe *p, int64_t now_us)
{
    int lanes = 0;

    for (int i = p->held->pauses->bulk_waits; i < POSTBAG__LANES; i++) {
        const struct probe_round *r = &p->rounds[i];
        int err = r->is_walking || r->due_ms > now_us / 1000
                      ? POSTBAG_OK
                      : begin_round(p, i);

        if (err != POSTBAG_OK)
            return err;
        lanes |= r->is_walking << i;
    }
    return lanes;
}

/* Sets r->offered to the next parked row that may be sent.  Returns 1, 0 at the
 * end of the walk, EAGAIN to go on in the next step, or an error. */
static int find_next(struct probe *p, int lane)
{
    struct probe_round *r = &p->rounds[lane];
    struct stmt s;
    int found;

    if (!r->is_sweep && (r->probes >= ROUND_PROBES || r->skips >= ROUND_SKIPS))
        return 0;
    found = SQL_SELECT(p->ctx->db, &s,
        "SELECT seq, topic" HELD_PARKED_ROWS " AND seq > ?3 ORDER BY seq",
        SQL_TEXT(p->ctx->dest.name), SQL_INT(lane), SQL_INT(r->after));
    for (; found == 1; found = postbag__row(&s)) {
        uint32_t topic = postbag__outbox_hash(postbag__col_string(&s, 1));

        r->offered = postbag__col_i64(&s, 0);
        if (judge(p, lane, topic, 1) != MUST_WAIT)
            break;
        r->after = r->offered;
        if (++r->skips % STEP_SKIPS == 0) {
            found = POSTBAG_EAGAIN;
            break;
        }
    }
    postbag__finish(&s);
    return found;
}

int postbag__probe_next(struct probe *p, int lane, struct row *out)
{
    struct probe_round *r = &p->rounds[lane];
    int result = find_next(p, lane);

    if (result == 1)
        return postbag__held_fetch(
            &p->ctx->dest, r->offered, &p->ctx->arena, out);
    if (result == POSTBAG_EAGAIN) {
        postbag__flow_note_more(p->flow);
        return 0;
    }
    r->is_walking = 0;
    r->offered = 0;
    schedule(p, r);
    return result;
}

void postbag__probe_note_tried(struct probe *p, int lane, int64_t seq)
{
    p->rounds[lane].after = seq;
    p->rounds[lane].offered = 0;
}

/* A walk waits for room in the window. */
int64_t postbag__probe_deadline(const struct probe *p, int64_t now_us)
{
    int64_t ms = INT64_MAX;

    for (int i = p->held->pauses->bulk_waits; i < POSTBAG__LANES; i++)
        ms = lesser(ms, p->rounds[i].is_walking ? 0 : p->rounds[i].due_ms);
    if (ms == INT64_MAX)
        return ms;
    return ms * 1000 > now_us ? ms * 1000 : now_us + POLL_US;
}
