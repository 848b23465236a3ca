/* SPDX-License-Identifier: MIT */
#include "sender/probe.h"

#include "base/lesser.h"
#include "db/db.h"
#include "outbox/outbox_store.h"
#include "outbox/parked_store.h"

enum {
    EPISODE_MS = 86400000,
    ROUND_TRIES = 12,    /* bounds the traffic if each row has its own topic */
    ROUND_SKIPS = 16384, /* bounds the reads */
    STEP_SKIPS = 1024,
    POLL_US = 200 * 1000
};

static int64_t now_ms(const struct probe *p)
{
    return sender_now_us(p->ctx) / 1000;
}

int postbag__probe_load(struct probe *p)
{
    const struct held_stats *held = &p->held->stats;
    int count = held->live + held->dead == 0
                    ? 0
                    : postbag__count_refused(&p->ctx->dest, REFUSALS_FEW + 1,
                          sender_wall_ms(p->ctx) - EPISODE_MS);

    if (count < 0)
        return count;
    postbag__refusals_start(&p->refusals, (uint32_t)count);
    p->end_ms = now_ms(p) + EPISODE_MS;
    for (int i = 0; i < POSTBAG__LANES; i++)
        p->rounds[i] = (struct probe_round){
            .due_ms = count > REFUSALS_FEW ? 0 : INT64_MAX};
    return POSTBAG_OK;
}

static void end_round(struct probe *p, struct probe_round *r)
{
    *r = (struct probe_round){.number = r->number + 1,
        .sent = r->sent,
        .due_ms =
            postbag__held_queue_backoff(p->held, (int)lesser(r->number + 1, 32))
                .ms};
}

/* At a fixed limit, parked rows would keep all others in the log for ever.  They
 * use their attempts instead. */
static int may_park(const struct probe *p)
{
    const struct held_queue *h = p->held;

    return h->excess >= 0 ||
           (!h->bound.is_reached && h->bound.max_rows > REFUSALS_FEW);
}

/* ---- results ---- */

static void check_episode(struct probe *p)
{
    if (p->held->stats.live == 0 && now_ms(p) >= p->end_ms)
        postbag__refusals_start(&p->refusals, 0);
}

int postbag__probe_note_refusal(
    struct probe *p, const struct slot *slot, int is_new)
{
    struct probe_round *r = &p->rounds[slot->lane];
    int was_few;
    int parks;

    check_episode(p);
    p->end_ms = now_ms(p) + EPISODE_MS;
    p->is_draining = 0;
    was_few = p->refusals.messages <= REFUSALS_FEW;
    parks =
        postbag__refusals_note(&p->refusals, slot->topic, slot->lane, is_new) &&
        may_park(p);
    if (parks && was_few)
        postbag__log(p->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "the broker has refused over %d messages: they wait until it "
            "accepts them",
            REFUSALS_FEW);
    if (parks && r->state == ROUND_WAITING && r->due_ms == INT64_MAX)
        end_round(p, r);
    return parks;
}

void postbag__probe_note_puback(struct probe *p, const struct slot *slot)
{
    int is_success;

    if (p->refusals.messages == 0)
        return;
    is_success = postbag__refusals_note_accepted(&p->refusals, slot->topic) ||
                 (slot->is_held && slot->seq == p->rounds[slot->lane].sent &&
                     p->rounds[slot->lane].state == ROUND_PROBING);
    p->is_draining |= slot->is_held != 0;
    if (is_success)
        p->end_ms = 0;
    for (int i = 0; i < POSTBAG__LANES && is_success; i++) {
        struct probe_round *r = &p->rounds[i];

        if (r->state == ROUND_SWEEPING || r->due_ms == INT64_MAX)
            continue;
        *r = (struct probe_round){.state = ROUND_SWEEPING};
        postbag__refusals_forget_lane(&p->refusals, i);
    }
    check_episode(p);
}

int postbag__probe_is_refused(const struct probe *p)
{
    return p->refusals.messages > 1 && p->end_ms != 0 && !p->is_draining;
}

/* ---- rounds ---- */

static int is_due(const struct probe *p, int lane, int64_t now_us)
{
    const struct probe_round *r = &p->rounds[lane];

    if (r->state == ROUND_PROBING)
        return !postbag__window_has_held(&p->flow->window, r->sent);
    return r->due_ms <= now_us / 1000;
}

/* Every other round starts at a random row.  The first ones may be bad in
 * themselves, and a round does not reach the end of a long backlog. */
static int begin_round(struct probe *p, int lane)
{
    const struct postbag_port *port = p->ctx->port;
    struct probe_round *r = &p->rounds[lane];
    uint32_t bits = 0;
    int64_t first = 0;
    int64_t last = 0;
    int err = postbag__parked_range(&p->ctx->dest, lane, &first, &last);

    if (err != POSTBAG_OK)
        return err;
    if (last == 0) {
        end_round(p, r); /* a row of the log may be about to be parked */
        if (p->held->cursor->lanes[lane].count == 0)
            *r = (struct probe_round){.due_ms = INT64_MAX};
        return POSTBAG_OK;
    }
    if (r->number % 2 == 1 && may_park(p))
        (void)port->random(port->ctx, &bits, sizeof(bits));
    r->state = may_park(p) ? ROUND_PROBING : ROUND_SWEEPING;
    r->after = first - 1 + bits % (last - first + 1);
    postbag__refusals_forget_lane(&p->refusals, lane);
    return POSTBAG_OK;
}

/* Finds the next row whose topic is not denied.  Returns 1 and its seq, 0 at the
 * end of the round, EAGAIN to go on in the next step, or an error. */
static int find_next(struct probe *p, int lane, int64_t *seq)
{
    struct probe_round *r = &p->rounds[lane];
    struct stmt s;
    int found;

    if (r->state == ROUND_PROBING &&
        (r->tries >= ROUND_TRIES || r->skips >= ROUND_SKIPS))
        return 0;
    found = SQL_SELECT(p->ctx->db, &s,
        "SELECT seq, topic" HELD_PARKED_ROWS " AND seq > ?3 ORDER BY seq",
        SQL_TEXT(p->ctx->dest.name), SQL_INT(lane), SQL_INT(r->after));
    for (; found == 1; found = postbag__row(&s)) {
        *seq = postbag__col_i64(&s, 0);
        if (!may_park(p) ||
            !postbag__refusals_is_denied(&p->refusals,
                postbag__outbox_hash(postbag__col_string(&s, 1)), lane))
            break;
        r->after = *seq;
        if (++r->skips % STEP_SKIPS == 0) {
            found = POSTBAG_EAGAIN;
            break;
        }
    }
    postbag__finish(&s);
    return found;
}

int postbag__probe_next(struct probe *p, const struct turn *t, struct row *out)
{
    struct probe_round *r = &p->rounds[t->lane];
    int64_t seq = 0;
    int attempts;
    int result;

    if (!is_due(p, t->lane, t->now_us))
        return 0;
    result = r->state == ROUND_WAITING ? begin_round(p, t->lane) : POSTBAG_OK;
    if (r->state == ROUND_WAITING)
        return result;
    result = find_next(p, t->lane, &seq);
    if (result == 1)
        return postbag__held_fetch(
            &p->ctx->dest, seq, &p->ctx->arena, out, &attempts);
    if (result != POSTBAG_EAGAIN) {
        end_round(p, r);
        return result;
    }
    postbag__flow_note_more(p->flow);
    return 0;
}

void postbag__probe_note_tried(struct probe *p, int lane, int64_t seq)
{
    struct probe_round *r = &p->rounds[lane];

    r->after = r->sent = seq;
    r->tries++;
}

/* A round that is due or running waits for room in the window. */
int64_t postbag__probe_deadline(const struct probe *p, int64_t now_us)
{
    int64_t ms = INT64_MAX;

    for (int i = p->held->pauses->bulk_waits; i < POSTBAG__LANES; i++)
        ms = lesser(ms, p->rounds[i].due_ms);
    if (ms == INT64_MAX)
        return ms;
    return ms * 1000 > now_us ? ms * 1000 : now_us + POLL_US;
}
