/* SPDX-License-Identifier: MIT */
/* The invariants for packets and held rows. See invariants.h. */
#include <inttypes.h>
#include <string.h>

#include "invariants.h"
#include "world.h"

static int number_of(const struct world *w, const struct message *m)
{
    return (int)(m - w->model.messages);
}

/* ---- a packet ---- */

void S5_same_bytes(
    struct world *w, const struct message *m, uint64_t message_hash)
{
    uint64_t before = m->hashes[w->broker.form];

    if (before != 0 && before != message_hash)
        violation(w, "S5_same_bytes", "m%d differs from what was sent before",
            number_of(w, m));
}

static uint32_t max_attempts(const struct world *w)
{
    return w->p.config.max_attempts != 0 ? w->p.config.max_attempts : 12;
}

static int is_older_of_key(const struct message *e, const struct message *m)
{
    return m->key != 0 && e->key == m->key && e->lane == m->lane &&
           e->seq > 0 && e->seq < m->seq;
}

/* Returns 1 if the back end has twice denied an older message of m's key, and had not
 * confirmed it for good at m's last send.  It may then have ignored m. */
static int follows_a_loss(const struct world *w, const struct message *m)
{
    for (int i = 0; i < w->model.message_count; i++) {
        const struct message *e = &w->model.messages[i];

        if (is_older_of_key(e, m) && e->denials >= 2 &&
            (e->confirmed_at == 0 || e->confirmed_at >= m->packet))
            return 1;
    }
    return 0;
}

/* Checks that m is sent again only if something since its last send allows it,
 * such as a refusal, a lost connection, a crash or a takeover. */
void S6_repeated_for_a_reason(struct world *w, const struct message *m)
{
    if (m->last_process >= 0 && !m->may_repeat &&
        m->last_disruption == w->disruptions && !follows_a_loss(w, m))
        violation(w, "S6_repeated_for_a_reason",
            "m%d is sent again without a reason", number_of(w, m));
}

/* Returns 1 if m no longer blocks its key, because it is delivered, is dead or
 * may have been dropped. */
static int lets_go(struct world *w, struct message *m)
{
    int64_t due_ms;
    int is_of_boot;

    if (m->acked > 0 || model_may_drop(w, m))
        return 1;
    if (observer_held_state(w, m->seq, &due_ms, &is_of_boot) != 'd')
        return 0;
    m->was_released = 1;
    return 1;
}

/* Returns 1 if m may be sent before the PUBACK of `older`, which has the same key.
 * That is allowed if the two messages are in one batch, or are pipelined on the
 * same connection and topic.  Without key_order, only bundles may be pipelined, and only
 * if they have no TTL and the back end has said on this connection that it keeps order. */
static int may_follow(
    struct world *w, const struct message *older, const struct message *m)
{
    int is_bundled = w->broker.form == FORM_BUNDLE;
    int is_restored = is_bundled && older->ttl_ms == 0 && m->ttl_ms == 0 &&
                      w->backend.ordered_connection == w->broker.connection;

    if (older->coalesce != 0 || m->coalesce != 0 ||
        is_bundled != (older->form == FORM_BUNDLE) ||
        (!is_bundled && model_topic(w, older) != model_topic(w, m)))
        return 0;
    if (older->packet == w->broker.packet)
        return 1;
    if ((w->p.config.key_order == NULL && !is_restored) ||
        older->connection != w->broker.connection)
        return 0;
    count_event(w, PIPELINED);
    return 1;
}

void S7_key_in_order(struct world *w, const struct message *m)
{
    struct model *b = &w->model;

    for (int i = 0; m->key != 0 && i < b->message_count; i++) {
        struct message *e = &b->messages[i];

        if (e->key == m->key && e->lane == m->lane && e->seq > 0 &&
            e->seq < m->seq && model_is_committed(w, e) && !lets_go(w, e) &&
            !may_follow(w, e, m))
            violation(w, "S7_key_in_order", "m%d is sent before m%d of its key",
                number_of(w, m), i);
    }
}

/*
 * Checks that the messages of each key first reached the broker in seq order. Two
 * kinds of message may arrive late:
 * - A message that was dead for a while.
 * - A message that can expire or be coalesced. A relay may drop it, send later
 *   messages, and crash before it saves the drop. The next relay then sends it.
 */
void S7_first_deliveries_ascend(struct world *w)
{
    struct model *b = &w->model;

    for (int i = 0; i < b->message_count; i++)
        for (int j = 0; j < b->message_count; j++) {
            const struct message *a = &b->messages[i];
            const struct message *z = &b->messages[j];

            if (a->key != 0 && a->key == z->key && a->lane == z->lane &&
                a->seq > 0 && a->seq < z->seq && a->arrival_rank > 0 &&
                z->arrival_rank > 0 && a->arrival_rank > z->arrival_rank &&
                !a->was_dead && a->ttl_ms == 0 && a->coalesce == 0)
                violation(w, "S7_first_deliveries_ascend",
                    "m%d arrived before m%d of its key", j, i);
        }
}

/* A death ends the order of the messages that were waiting for the dead one. */
void R3_key_is_stored_in_order(struct world *w, const struct message *m)
{
    struct model *b = &w->model;

    if (m->is_consumed || m->was_dead || m->ttl_ms != 0 ||
        model_may_be_replaced(w, m))
        return;
    for (int i = 0; i < b->message_count; i++)
        if (is_older_of_key(&b->messages[i], m) && b->messages[i].was_dead &&
            b->messages[i].denials > 0)
            return;
    for (int i = 0; i < b->message_count; i++)
        if (is_older_of_key(m, &b->messages[i]) && b->messages[i].is_consumed &&
            b->messages[i].ttl_ms == 0)
            violation(w, "R3_key_is_stored_in_order",
                "m%d is stored after m%d of its key", number_of(w, m), i);
}

void S8_sent_by_the_owner(
    struct world *w, const struct process *p, const struct message *m)
{
    if (w->owner != p && !w->was_nested)
        violation(w, "S8_lease", "p%d sends m%d, and is not the owner",
            p->index, number_of(w, m));
}

void S9_reconnects_back_off(struct world *w, struct wire *wire)
{
    if (wire->failures++ == 0)
        wire->failing_us = w->now_us;
    if (wire->failures > 12 &&
        w->now_us - wire->failing_us <
            (int64_t)w->p.config.reconnect_base_ms * 1000)
        violation(w, "S9_reconnects_back_off",
            "p%d made %d attempts in %" PRId64 " us", wire->process->index,
            wire->failures, w->now_us - wire->failing_us);
}

/* Returns 1 if process p may send m, although m is stored as 'behind'. The relay
 * removes held rows in groups, so older rows of the key may still be in the table. At
 * least one must be. Each must have had its PUBACK in this very process, or be one
 * that the relay may drop. */
static int is_follower(
    struct world *w, const struct process *p, const struct message *m)
{
    int has_older = 0;

    for (int i = 0; i < w->model.message_count; i++) {
        const struct message *e = &w->model.messages[i];
        int64_t due_ms;
        int is_of_boot;
        char state;

        if (e->key != m->key || e->lane != m->lane || e->seq <= 0 ||
            e->seq >= m->seq)
            continue;
        state = observer_held_state(w, e->seq, &due_ms, &is_of_boot);
        if (state == 0 || state == 'd')
            continue;
        if (e->accepted_by != p->number && !model_may_drop(w, e))
            return 0;
        has_older = 1;
    }
    return has_older;
}

void S9_not_before_it_is_due(
    struct world *w, const struct process *p, const struct message *m)
{
    int64_t due_ms;
    int is_of_boot;
    char state;

    if (m->state == 0)
        return;
    state = observer_held_state(w, m->seq, &due_ms, &is_of_boot);
    /* Just before a send, the relay may postpone the message or mark it dead, as a
     * precaution in case the send crashes the process. That send is valid. So
     * report a violation only if the previous read of the database already showed
     * the message as postponed or dead. */
    if (m->state == state &&
        (state == 'd' || (state == 'b' && !is_follower(w, p, m))))
        violation(w, "S9_not_before_it_is_due", "m%d is sent, and is %s",
            number_of(w, m), state == 'b' ? "behind" : "dead");
    if (state == 'r' && is_of_boot && due_ms > boot_ms(w) &&
        m->is_due_of_boot && m->due_ms > boot_ms(w))
        violation(w, "S9_not_before_it_is_due",
            "m%d is sent %" PRId64 " ms too early", number_of(w, m),
            due_ms - boot_ms(w));
}

void check_attempt(struct world *w, struct process *p, struct message *m,
    uint64_t message_hash)
{
    if (!model_is_committed(w, m))
        violation(w, "S1_atomicity", "m%d is sent, and was not committed",
            number_of(w, m));
    /* Replies are exempt, because each put of a reply has a new seq. */
    if (!m->is_reply) {
        S5_same_bytes(w, m, message_hash);
        S6_repeated_for_a_reason(w, m);
        S9_not_before_it_is_due(w, p, m);
    }
    /* Skip the order check if a receipt has reported m as missing, because its
     * resend comes after later messages. */
    if (m->denials == 0)
        S7_key_in_order(w, m);
    S8_sent_by_the_owner(w, p, m);
    m->last_process = p->index;
    m->accepted_by = 0;
}

/* ---- a held row ---- */

static int is_like(const char *text, const char *beginning)
{
    return strncmp(text, beginning, strlen(beginning)) == 0;
}

/*
 * Checks three things about a held row:
 * - It has used no more attempts than the broker has refused it.
 * - Its number of attempts decreases only through a power cut.
 * - Its retry is due within retry_cap_ms.
 */
void S9_attempts_and_delay(struct world *w, const struct message *m,
    int64_t attempts, char state, int due_is_of_boot, int64_t due_ms,
    const char *error)
{
    int64_t cap = w->p.config.retry_cap_ms;

    if (state == 'r' && is_like(error, "refused:") &&
        attempts > (int64_t)m->refused)
        violation(w, "S9_attempts_and_delay",
            "m%d has %" PRId64 " attempts, was refused %u times",
            number_of(w, m), attempts, m->refused);
    if (m->previous != 0 && m->previous != 'd' && attempts < m->attempts &&
        w->seen.boot == w->boot)
        violation(w, "S9_attempts_and_delay",
            "m%d had %" PRId64 " attempts, has %" PRId64, number_of(w, m),
            m->attempts, attempts);
    if (state == 'r' && due_is_of_boot && due_ms > boot_ms(w) + cap)
        violation(w, "S9_attempts_and_delay",
            "m%d waits for %" PRId64 " ms, more than the cap", number_of(w, m),
            due_ms - boot_ms(w));
}

/* Returns 1 if the relay may requeue the dead message m without an operator.
 * The relay does that if disconnects made m dead, and the next message of m's
 * topic also causes disconnects. It must not requeue m once a later message of
 * m's key has been acknowledged. */
static int may_return(const struct world *w, const struct message *m)
{
    for (int i = 0; i < w->model.message_count; i++) {
        const struct message *later = &w->model.messages[i];

        if (later->key == m->key && later->lane == m->lane &&
            later->seq > m->seq && later->acked > 0)
            return 0;
    }
    return m->ends > 3 && m->state == 'r' && w->seen.boot == w->boot;
}

/* Once later messages of its key have been sent, a dead message must stay dead
 * until an operator requeues it. */
void S9_released_stays_released(struct world *w)
{
    for (int i = 0; i < w->model.message_count; i++) {
        struct message *m = &w->model.messages[i];
        int is_rolled_back =
            m->state == 'r' || m->state == 'b' ||
            (m->state == 0 && m->seq > w->seen.lanes[m->lane].acked);

        if (m->was_released && is_rolled_back && may_return(w, m))
            m->was_released = 0;
        if (m->was_released && is_rolled_back && model_is_committed(w, m))
            violation(w, "S9_released_stays_released",
                "m%d is no longer dead, but its key had moved on", i);
    }
}

static int is_a_reason(const struct world *w, const struct message *m,
    int64_t attempts, const char *error)
{
    uint32_t most = max_attempts(w);

    /* After a restart, the refusals of a keyed message count as attempts too. */
    if (is_like(error, "no receipt"))
        return m->denials + (m->key != 0 ? 2 * m->refused : 0) >=
               2 * (most + 1);
    if (is_like(error, "refused: payload format invalid"))
        return m->is_refused_permanently;
    if (is_like(error, "refused:"))
        return attempts >= (int64_t)most && m->refused >= most;
    if (is_like(error, "the relay died with it in flight: 5 times"))
        /* The error names five crashes, but two of them may be due to other
         * messages. So require only three crashes that involved m, plus one for
         * each of its max_attempts attempts. */
        return m->deaths >= 3 + most;
    /* Three disconnects make a message a suspect, and it can become dead only
     * after a fourth. */
    return (is_like(error, "the link died while it alone was in flight") ||
               is_like(error, "the link ended with quota exceeded") ||
               is_like(error, "no PUBACK came for it")) &&
           m->ends > 3;
}

void S10_dead_for_a_reason(struct world *w, struct message *m, char state,
    int64_t attempts, const char *error)
{
    if (state == 'd' && m->previous != 'd')
        A1_not_dead_of_the_acl(w, m, error);
    if (state == 'd' && m->previous != 'd' &&
        !is_a_reason(w, m, attempts, error))
        violation(w, "S10_dead_for_a_reason",
            "m%d is dead after %" PRId64 " attempts: %s", number_of(w, m),
            attempts, error);
    /* A message must be dead after max_attempts refusals. A parked message is
     * allowed one more, because its last refusal was for a forbidden topic and does
     * not count. */
    if (state == 'r' && is_like(error, "refused:") &&
        attempts - m->is_parked >= max_attempts(w))
        violation(w, "S10_dead_for_a_reason",
            "m%d lives after %" PRId64 " attempts: %s", number_of(w, m),
            attempts, error);
    if (state == 'r' && attempts > 0 &&
        is_like(error, "refused: payload format invalid"))
        violation(w, "S10_dead_for_a_reason",
            "m%d lives, and can never be sent: %s", number_of(w, m), error);
}
