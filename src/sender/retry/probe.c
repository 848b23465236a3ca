/* SPDX-License-Identifier: MIT */
/*
 * Holds back the messages of topics that the broker refuses, and finds out when the
 * broker accepts those topics again.
 *
 * A topic is *blocked* when the broker has refused three of its messages in a row,
 * and the fault seems to lie with the topic.  A small table remembers such topics
 * by their hashes.  A topic that is evicted from the table is no longer blocked.
 *
 * A message of a blocked topic waits in one of two places:
 * - in the log, marked as ENTRY_REFUSED;
 * - in the held queue, where it is *parked*: it has no retry time of its own.
 *
 * After each backoff, a lane starts a *round*: it sends one waiting message per
 * topic as a probe.  A probe does not count towards max_attempts.  Once the broker
 * accepts a probe, a *sweep* sends all parked rows.
 */
#include "sender/retry/retry.h"

#include "base/lesser.h"
#include "mqtt/verdict.h"
#include "outbox/outbox_store.h"

enum {
    IN_A_ROW = 3,
    /* The first FIRST_REFUSALS refused messages are retried one by one, and each
     * retry counts towards max_attempts.  If more are refused, the broker is taken
     * to be at fault, and messages wait for a probe. */
    FIRST_REFUSALS = 100,
    UNSPECIFIED_ERROR = 0x80,
    DAY_MS = 86400000,
    /* In one round, a lane sends at most this many waiting rows as probes.  This
     * limits the traffic if many topics are refused. */
    ROUND_PROBES = 12,
    /* The search for rows to send as probes skips parked rows that must still wait.
     * After every STEP_SKIPS skipped rows, the search pauses until the next step.
     * After ROUND_SKIPS skipped rows, the round ends. */
    ROUND_SKIPS = 16384,
    STEP_SKIPS = 1024,
    /* After the broker has hung up because it refuses a topic, probes back off as
     * if this many rounds had failed.  By default that is a wait of 13 to 128 s. */
    HANG_UP_ROUND = 7,
    IDLE_ROUNDS = 16,
    POLL_US = 200 * 1000
};

/* Returns the starting value for probe.refusals, or an error.  Normally that is the
 * number of refused rows that wait for a retry or became dead in the last day.
 *
 * A parked row shows that the last relay was already waiting for a probe.  If there
 * is one, the result is FIRST_REFUSALS + 1, so that this relay also takes the
 * broker to be at fault. */
static int count_refused(const struct sender_context *ctx)
{
    int64_t count = 0;
    int err = SQL_GET(ctx->db,
        "SELECT iif(EXISTS (SELECT 1 FROM outbox_held WHERE dest = ?1"
        " AND state = 'retry' AND " HELD_IS_PARKED "), ?2, min(count(*), ?2))"
        " FROM (SELECT error FROM (SELECT error"
        " FROM outbox_held WHERE dest = ?1 AND state = 'retry' LIMIT ?2)"
        " UNION ALL SELECT error FROM (SELECT error, dead_ms FROM outbox_held"
        " WHERE dest = ?1 AND state = 'dead' ORDER BY seq DESC LIMIT ?2)"
        " WHERE dead_ms >= ?3) WHERE " HELD_WAS_REFUSED_THOUGH_VALID,
        SQL_TEXT(ctx->dest.name), SQL_INT(FIRST_REFUSALS + 1),
        SQL_INT(sender_wall_ms(ctx) - DAY_MS), SQL_TO(&count));

    return err == POSTBAG_OK ? (int)count : err;
}

/* Restores the count of refusals from the held rows that the last relay left. */
int postbag__probe_load(struct retry *r)
{
    const struct held_stats *held = &r->held->stats;
    int count = held->live + held->dead == 0 ? 0 : count_refused(r->ctx);

    if (count < 0)
        return count;
    r->probe = (struct probe){.refusals = (uint32_t)count,
        .reason = UNSPECIFIED_ERROR,
        .renewals = r->ctx->link->renewals,
        .end_ms = sender_now_us(r->ctx) / 1000 + DAY_MS};
    for (int i = 0; i < POSTBAG__LANES; i++)
        r->probe.rounds[i].due_ms = count > FIRST_REFUSALS ? 0 : INT64_MAX;
    return POSTBAG_OK;
}

/* Returns 1 if refused rows may be parked, so that they wait for a probe without
 * using up attempts.
 *
 * Parked rows never die.  If they filled a held queue with a fixed limit, they
 * could block all other rows for ever.  So parking is off if such a limit has been
 * reached, or is very low. */
static int may_park(const struct retry *r)
{
    const struct held_limit *limit = &r->held->limit;

    return !limit->is_fixed ||
           (!limit->is_reached && limit->max_rows > FIRST_REFUSALS);
}

static void schedule(struct retry *r, struct probe_round *round)
{
    int failures = (int)lesser(round->number + 1, 32);

    round->due_ms = postbag__held_queue_backoff(r->held, failures).ms;
}

void postbag__probe_note_waiting(struct retry *r, int lane)
{
    if (r->probe.rounds[lane].due_ms == INT64_MAX)
        schedule(r, &r->probe.rounds[lane]);
}

/* ---- the table of topics ---- */

/* Returns the entry of the topic with this hash, or NULL if there is none. */
static struct topic *find(struct probe *p, uint32_t hash)
{
    for (uint32_t i = 0; i < p->known; i++)
        if (p->topics[i].hash == hash)
            return &p->topics[i];
    return NULL;
}

struct topic postbag__probe_topic(struct retry *r, uint32_t hash)
{
    const struct topic *topic = find(&r->probe, hash);

    return topic != NULL ? *topic : (struct topic){0};
}

/* Returns the topic's entry, and adds one if there is none.  If the table is full,
 * the new entry replaces that of an unblocked topic.  If all topics are blocked,
 * it replaces one of those. */
static struct topic *find_or_add(struct probe *p, uint32_t hash)
{
    struct topic *topic = find(p, hash);

    if (topic != NULL)
        return topic;
    if (p->known < KNOWN_TOPICS) {
        topic = &p->topics[p->known++];
    } else {
        do
            topic = &p->topics[p->next_to_replace++ % KNOWN_TOPICS];
        while (topic->is_blocked && p->blocked < KNOWN_TOPICS);
        p->blocked -= topic->is_blocked;
    }
    *topic = (struct topic){.hash = hash};
    return topic;
}

static void block(struct retry *r, struct topic *topic)
{
    topic->is_idle = 0;
    if (topic->is_blocked)
        return;
    topic->is_blocked = 1;
    topic->refusals = IN_A_ROW;
    topic->accepted = 0;
    topic->probed = UINT8_MAX;
    r->probe.accepts = 0;
    if (r->probe.blocked++ == 0)
        postbag__log(r->ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "the broker keeps refusing a topic: its messages wait until it"
            " accepts them");
}

/* Lets the topic's messages be sent again.  A single further refusal is enough
 * to block the topic again. */
static void unblock(struct probe *p, struct topic *topic)
{
    if (!topic->is_blocked)
        return;
    topic->is_blocked = 0;
    topic->refusals = IN_A_ROW - 1;
    topic->refused = 0;
    p->blocked--;
}

static void forget_if_over(struct retry *r)
{
    struct probe *p = &r->probe;

    if (r->held->stats.live != 0 || sender_now_us(r->ctx) / 1000 < p->end_ms)
        return;
    p->known = p->blocked = p->refusals = 0;
    p->accepts = 0;
}

/* ---- results ---- */

int postbag__probe_is_patient(const struct retry *r)
{
    return r->ctx->config->max_attempts == 0 && may_park(r);
}

/* Call when the broker has refused a message of `topic`.  Returns 1 if the topic is
 * at fault.  Returns 0 if the message is at fault, which costs the message an
 * attempt.  May also block the topic.
 *
 * is_denial means that the broker's reason forbids the topic, as "not authorized"
 * does.  is_new means that this is the message's first refusal. */
static int is_topics_fault(
    struct retry *r, struct topic *topic, int is_denial, int is_new)
{
    int are_many = r->probe.refusals > FIRST_REFUSALS;

    /* Block the topic in any of these cases:
     * - IN_A_ROW of its messages were refused in a row, and is_denial is set.
     * - IN_A_ROW of its messages were refused in a row, and the broker has refused
     *   many messages overall (are_many).
     * - The broker has refused many messages overall, and is not known to have
     *   accepted any message of this topic. */
    if (topic->refusals == IN_A_ROW ? are_many || is_denial
                                    : are_many && topic->accepted == 0)
        block(r, topic);
    /* A blocked topic is always at fault.  Any other topic is at fault only if
     * is_denial is set.  Even then, the message is blamed instead in two cases:
     * - The broker has accepted a newer message of the topic, or a known-good one.
     * - The broker has accepted an older message of the topic, and has refused this
     *   message for the first time (is_new). */
    return topic->is_blocked ||
           (is_denial && topic->refused > topic->accepted &&
               !(is_new && topic->accepted != 0));
}

int postbag__probe_note_refusal(
    struct retry *r, const struct slot *slot, int reason, int is_new)
{
    struct probe *p = &r->probe;
    int is_denial = postbag__is_denial(reason) && postbag__probe_is_patient(r);
    struct topic *topic;
    int waits;

    forget_if_over(r);
    p->accepts &= find(p, slot->topic) != NULL;
    topic = find_or_add(p, slot->topic);
    is_new = is_new && topic->refused != slot->seq;
    if (is_new) {
        p->accepts &= topic->refusals != 0;
        p->refusals += p->refusals <= FIRST_REFUSALS;
        topic->refusals = (uint8_t)lesser(topic->refusals + 1, IN_A_ROW);
    }
    topic->refused = slot->seq;
    topic->is_idle = 0;
    waits = may_park(r) && is_topics_fault(r, topic, is_denial, is_new);
    p->end_ms = sender_now_us(r->ctx) / 1000 + DAY_MS;
    p->reason = reason;
    /* Report the broker as refusing if this message waits for a probe, or if
     * several were refused.  A single refusal is probably a bad message, which
     * will soon be dead. */
    p->is_refusing = waits || p->refusals > 1;
    if (waits)
        postbag__probe_note_waiting(r, slot->lane);
    return waits;
}

/* Call when the broker has ended the connection, perhaps because it refuses this
 * message's topic.  Records the disconnect, and returns the topic's entry. */
static struct topic *count_hang_up(struct retry *r, const struct slot *slot)
{
    struct probe *p = &r->probe;

    p->end_ms = sender_now_us(r->ctx) / 1000 + DAY_MS;
    p->delivered[1] = p->delivered[0];
    p->delivered[0] = r->flow->delivered;
    return find_or_add(p, slot->topic);
}

void postbag__probe_note_suspect(struct retry *r, const struct slot *slot)
{
    count_hang_up(r, slot)->suspects++;
}

void postbag__probe_note_given_up(
    struct retry *r, const struct slot *slot, int may_return)
{
    struct topic *topic = count_hang_up(r, slot);

    topic->suspects = 0;
    topic->given_up = slot->seq;
    topic->may_return = (uint8_t)may_return;
}

void postbag__probe_note_known_good(
    struct retry *r, uint32_t hash, int64_t for_seq)
{
    struct topic *topic = find_or_add(&r->probe, hash);

    topic->accepted = greater(topic->accepted, for_seq);
    topic->is_forbidden = for_seq == 0;
}

void postbag__probe_note_hang_up(
    struct retry *r, const struct slot *slot, int reason, int must_block)
{
    struct topic *topic = count_hang_up(r, slot);

    topic->suspects += topic->suspects == 0;
    topic->is_idle = 0;
    if (must_block)
        block(r, topic);
    postbag__probe_note_waiting(r, slot->lane);
    postbag__delivery_log_refusal(
        r->held->log, slot->seq, reason, sender_now_us(r->ctx));
    r->probe.reason = reason;
    r->probe.has_hung_up = 1;
}

/*
 * Call this on a new connection, to reschedule the probes.  If the reconnect was
 * requested, for example by a reload, all probes are due at once.
 *
 * If the broker ended the last connection to refuse a topic, a refused probe would
 * end the new connection too.  So the round ends, and the probes wait for a backoff
 * while other topics use the connection.
 */
void postbag__probe_link_up(struct retry *r)
{
    struct probe *p = &r->probe;
    int is_renewed = p->renewals != r->ctx->link->renewals;

    for (int i = 0; i < POSTBAG__LANES; i++) {
        struct probe_round *round = &p->rounds[i];
        /* is_first spares the lane the long backoff below if no round has begun yet.
         * The broker may have hung up only because an access token expired, so an
         * early probe may well succeed.
         *
         * If the probe fails, though, the broker hangs up again.  That would
         * interrupt a drain, so the bulk lane is not spared while it has a
         * backlog. */
        int is_first = round->number == 0 &&
                       (i > 0 || !postbag__cursor_has_backlog(r->cursor));

        if (round->due_ms == INT64_MAX)
            continue;
        /* If a sweep is sending all parked rows, restart it from the first row.
         * The rows sent on the old connection may be unanswered. */
        if (round->is_sweep) {
            round->after = 0;
            round->is_walking = 1;
        }
        if (is_renewed) {
            *round = (struct probe_round){0};
        } else if (p->has_hung_up) {
            /* A refused probe would end this connection too, and interrupt other
             * messages.  So if messages were delivered between the last two
             * hang-ups, wait a long time before probing.
             *
             * If none were delivered, there is nothing to interrupt, and the
             * hang-ups may have been just an outage.  The normal backoff is then
             * enough. */
            if (!is_first && p->delivered[0] != p->delivered[1])
                round->number = (uint32_t)greater(round->number, HANG_UP_ROUND);
            round->probes = 2 * ROUND_PROBES;
            schedule(r, round);
            if (r->known_good.is_due && i == r->poison.oldest.lane)
                round->due_ms = 0;
        }
    }
    p->renewals = r->ctx->link->renewals;
    p->has_hung_up = 0;
}

void postbag__probe_sweep(struct retry *r)
{
    struct probe *p = &r->probe;

    p->end_ms = 0;
    p->is_refusing = 0;
    for (int i = 0; i < POSTBAG__LANES; i++) {
        if (p->rounds[i].due_ms == INT64_MAX)
            continue;
        p->rounds[i] = (struct probe_round){.is_walking = 1, .is_sweep = 1};
        postbag__lane_reconsider(&r->cursor->lanes[i]);
    }
}

/* Records that the broker has accepted a message of this topic.  If the topic
 * was blocked, the broker's rules have changed, so all topics are unblocked. */
void postbag__probe_note_puback(struct retry *r, const struct slot *slot)
{
    struct probe *p = &r->probe;
    struct topic *topic;

    if (p->refusals == 0 && p->known == 0)
        return;
    topic = find_or_add(p, slot->topic);
    if (topic->is_blocked) {
        postbag__log(r->ctx->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "the broker accepts a refused topic again");
        for (uint32_t i = 0; i < p->known; i++)
            unblock(p, &p->topics[i]);
        postbag__probe_sweep(r);
        p->changes++;
    }
    topic->refusals = 0;
    topic->suspects = 0;
    topic->given_up = 0;
    topic->is_forbidden = 0;
    topic->accepted = greater(topic->accepted, slot->seq);
    p->accepts = 1;
    p->is_refusing &= !slot->is_held;
    forget_if_over(r);
}

/* ---- which rows may be sent ---- */

int postbag__probe_is_refusing(const struct retry *r)
{
    for (int i = 0; i < POSTBAG__LANES; i++)
        if (r->probe.rounds[i].is_sweep && r->probe.rounds[i].is_walking)
            return 0;
    return r->probe.is_refusing || r->probe.blocked != 0;
}

int postbag__probe_is_blocked(struct retry *r, uint32_t topic)
{
    const struct topic *known =
        r->probe.blocked == 0 ? NULL : find(&r->probe, topic);

    return known != NULL && known->is_blocked && may_park(r);
}

int postbag__probe_is_accepted(struct retry *r, uint32_t topic)
{
    const struct topic *known = find(&r->probe, topic);

    return r->probe.accepts && known != NULL && known->refusals == 0;
}

int postbag__probe_is_waiting(struct retry *r, const struct slot *slot)
{
    const struct topic *known = find(&r->probe, slot->topic);

    return known != NULL && may_park(r) &&
           (known->is_blocked ||
               (postbag__probe_is_patient(r) && slot->seq > known->accepted));
}

/* Decides whether a row is sent normally, is sent as a probe, or waits.
 *
 * `known` is the topic's entry in the table of topics, or NULL. */
static enum admission admission_of(
    struct retry *r, int lane, const struct topic *known, int is_parked)
{
    const struct probe *p = &r->probe;
    const struct probe_round *round = &p->rounds[lane];
    /* is_dear is set if a topic that is not in the table must be treated as blocked.
     *
     * For a parked row it is set, because the row's topic was once refused.  The
     * exception is a sweep, which sends the parked rows after a successful probe.
     *
     * For any other row it is set only if both of these are true:
     * - The broker may be refusing all topics, because one topic is blocked and no
     *   message is known to get through.
     * - The held queue is short of space, which a refused row could use up. */
    int is_dear =
        is_parked ? !round->is_sweep
                  : p->blocked != 0 && !p->accepts && !r->held->limit.is_ample;

    if (!may_park(r) || (known != NULL ? !known->is_blocked : !is_dear))
        return MAY_SEND;
    if ((round->is_sweep && round->is_walking) ||
        round->probes >= ROUND_PROBES ||
        (known != NULL && (known->probed >> lane & 1) != 0))
        return MUST_WAIT;
    return MAY_PROBE;
}

enum admission postbag__probe_admit(
    struct retry *r, int lane, int64_t seq, uint32_t topic)
{
    struct probe_round *round = &r->probe.rounds[lane];
    struct topic *known = find(&r->probe, topic);
    enum admission admission =
        admission_of(r, lane, known, seq == round->offered);

    round->has_sent |= admission == MAY_SEND && seq == round->offered;
    if (admission == MAY_SEND)
        return MAY_SEND;
    postbag__probe_note_waiting(r, lane);
    if (admission == MUST_WAIT || seq <= round->from)
        return MUST_WAIT;
    if (known != NULL)
        known->probed |= (uint8_t)(1u << lane);
    round->probes++;
    round->has_sent = 1;
    /* The broker has hung up on this topic before, so this probe may end the
     * connection.  Send no further probe in this round. */
    if (known != NULL && known->suspects > 0)
        round->probes = 2 * ROUND_PROBES;
    return MAY_PROBE;
}

int postbag__probe_take(struct retry *r, int lane)
{
    postbag__probe_note_waiting(r, lane);
    return r->probe.rounds[lane].probes++ < 2 * ROUND_PROBES;
}

/* ---- rounds ---- */

/* Prepares the topics for the lane's new round.  Clears the lane's bit in each
 * topic's `probed`, so that the topic may be probed again.
 *
 * Topics that make the broker hang up must take turns, because a round can probe
 * only one of them.  Each of these topics therefore keeps its bit until the lane has
 * probed every blocked topic.
 *
 * Also unblocks each topic that has had no refusal for many rounds.  Otherwise a
 * topic could stay blocked for ever, if its messages are too deep in the backlog to
 * be chosen as probes. */
static void renew_topics(struct probe *p, int lane)
{
    int forgets = p->rounds[lane].number % IDLE_ROUNDS == 0;
    int has_turns_left = 0;

    for (struct topic *t = p->topics; t < p->topics + p->known; t++)
        has_turns_left |= t->is_blocked && (t->probed >> lane & 1) == 0;
    for (struct topic *t = p->topics; t < p->topics + p->known; t++) {
        if (t->suspects == 0 || !has_turns_left)
            t->probed &= (uint8_t) ~(1u << lane);
        if (forgets && t->is_idle)
            unblock(p, t);
        t->is_idle |= (uint8_t)forgets;
    }
    p->changes += (uint32_t)forgets;
}

/* Begins the lane's next round of probes.  Two rounds in three start at a random
 * waiting row.  A round tries only a few rows, so if every round started at the
 * oldest row, a few bad messages there could make all probes fail for ever. */
static int begin_round(struct retry *r, int lane)
{
    const struct postbag_port *port = r->ctx->port;
    struct probe_round *round = &r->probe.rounds[lane];
    struct lane *l = &r->cursor->lanes[lane];
    uint32_t bits = 0;
    int64_t first = 0;
    int64_t last = 0;
    int err = SQL_GET(r->ctx->db,
        "SELECT (SELECT min(seq)" HELD_PARKED_ROWS "),"
        " (SELECT max(seq)" HELD_PARKED_ROWS ")",
        SQL_TEXT(r->ctx->dest.name), SQL_INT(lane), SQL_TO(&first),
        SQL_TO(&last));

    if (err != POSTBAG_OK)
        return err;
    if (last == 0 && l->count == 0) {
        *round = (struct probe_round){.due_ms = INT64_MAX};
        return POSTBAG_OK;
    }
    *round = (struct probe_round){
        .number = round->number + 1, .is_walking = last != 0};
    if (last == 0)
        first = l->acked + 1;
    if (round->number % 3 != 1 && may_park(r))
        (void)port->random(port->ctx, &bits, sizeof(bits));
    last = greater(last, l->count == 0 ? 0 : l->scanned);
    round->after = round->from =
        first - 1 + bits % greater(last - first + 1, 1);
    schedule(r, round);
    renew_topics(&r->probe, lane);
    postbag__lane_reconsider(l);
    postbag__flow_note_more(r->flow);
    return POSTBAG_OK;
}

/* Restarts a round that has found nothing to send, at most twice:
 * - The first restart begins at the oldest row.  The round's random start may have
 *   skipped the only row that can be sent, such as the oldest row of a key.
 * - The second restart also allows the topics that were already probed. */
static void restart_if_empty(struct retry *r, int lane)
{
    struct probe *p = &r->probe;
    struct probe_round *round = &p->rounds[lane];

    if (round->number == 0 || round->is_walking || round->has_sent ||
        round->probes != 0 || round->restarts == 2)
        return;
    for (uint32_t i = 0; round->restarts == 1 && i < p->known; i++)
        p->topics[i].probed &= (uint8_t) ~(1u << lane);
    round->restarts++;
    round->after = round->from = 0;
    round->is_walking = 1;
    postbag__lane_reconsider(&r->cursor->lanes[lane]);
    postbag__flow_note_more(r->flow);
}

int postbag__retry_begin_sends(struct retry *r, int64_t now_us)
{
    int lanes = 0;

    for (int i = r->held->pauses->bulk_waits; i < POSTBAG__LANES; i++) {
        const struct probe_round *round = &r->probe.rounds[i];
        int is_due = !round->is_walking && round->due_ms <= now_us / 1000;
        int err = is_due ? begin_round(r, i) : POSTBAG_OK;

        if (err != POSTBAG_OK)
            return err;
        if (!is_due)
            restart_if_empty(r, i);
        lanes |= round->is_walking << i;
    }
    return lanes;
}

/* Sets round->offered to the next parked row (a held row that waits for a probe)
 * that may be sent.  Returns 1 if there is one, 0 if this round has no more,
 * EAGAIN if the search must continue in the next step, or an error. */
static int find_next(struct retry *r, int lane)
{
    struct probe_round *round = &r->probe.rounds[lane];
    struct stmt s;
    int found;

    if (!round->is_sweep &&
        (round->probes >= ROUND_PROBES || round->skips >= ROUND_SKIPS))
        return 0;
    found = SQL_SELECT(r->ctx->db, &s,
        "SELECT seq, topic" HELD_PARKED_ROWS " AND seq > ?3 ORDER BY seq",
        SQL_TEXT(r->ctx->dest.name), SQL_INT(lane), SQL_INT(round->after));
    while (found == 1) {
        uint32_t topic = postbag__outbox_hash(postbag__col_string(&s, 1));

        round->offered = postbag__col_i64(&s, 0);
        if (admission_of(r, lane, find(&r->probe, topic), 1) != MUST_WAIT)
            break;
        round->after = round->offered;
        found = ++round->skips % STEP_SKIPS == 0 ? POSTBAG_EAGAIN
                                                 : postbag__row(&s);
    }
    postbag__finish(&s);
    return found;
}

int postbag__retry_next_parked(struct retry *r, int lane, struct row *out)
{
    struct probe_round *round = &r->probe.rounds[lane];
    int result = find_next(r, lane);

    if (result == 1)
        return postbag__held_fetch(
            &r->ctx->dest, round->offered, &r->ctx->arena, out);
    if (result == POSTBAG_EAGAIN) {
        postbag__flow_note_more(r->flow);
        return 0;
    }
    round->is_walking = 0;
    round->offered = 0;
    schedule(r, round);
    return result;
}

void postbag__retry_note_tried(struct retry *r, int lane, int64_t seq)
{
    r->probe.rounds[lane].after = seq;
    r->probe.rounds[lane].offered = 0;
}

int64_t postbag__retry_probe_ms(const struct retry *r)
{
    const struct probe_round *rounds = r->probe.rounds;
    int64_t ms = INT64_MAX;

    for (int i = r->held->pauses->bulk_waits; i < POSTBAG__LANES; i++)
        ms = lesser(ms, rounds[i].is_walking ? 0 : rounds[i].due_ms);
    return ms;
}

/* Sets *send_us to the time when probes are next due.  A round that has begun but
 * not finished has no due time, because it waits for room in the send window.  Such
 * a round is tried again after POLL_US. */
int64_t postbag__retry_deadline(
    const struct retry *r, int64_t now_us, int64_t *send_us)
{
    int64_t ms = postbag__retry_probe_ms(r);

    if (ms == INT64_MAX)
        *send_us = ms;
    else
        *send_us = ms * 1000 > now_us ? ms * 1000 : now_us + POLL_US;
    return r->ctx->lease->is_owner ? r->passing.due_us : INT64_MAX;
}
